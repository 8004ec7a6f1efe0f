# Three masters and two workers on one machine, for evaluation. In this directory:
#
#   docker compose up --build --detach
#   docker compose exec m1 raftctl status
#   docker compose exec w1 spark-submit /opt/spark/examples/src/main/python/pi.py
#   docker compose run --rm token cat /secrets/token    # the token for signing in to the web UI
#
# The masters' web UIs are on ports 8081 to 8083 of 127.0.0.1. Other applications must join this project's network and
# use the master URL spark://m1:7077,m2:7077,m3:7077. Never move a data volume to another master.
name: raftmaster

x-build: &build
  context: ../..
  dockerfile: scripts/packaging/Containerfile
  args: [GO_IMAGE, SPARK_IMAGE] # other base images, if the environment names them

x-master: &master
  image: ${COMPOSE_PROJECT_NAME}:local
  pull_policy: never # m1 builds it
  command: server ${RAFTMASTER_OPTS:-} # more flags, such as --enable-drills
  depends_on:
    token: { condition: service_completed_successfully }
  restart: on-failure
  # On SIGTERM, the leader transfers leadership before it exits.
  stop_grace_period: 30s
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-master-environment: &master-environment
  RAFTMASTER_CLUSTER: &cluster spark://m1:7077,m2:7077,m3:7077
  RAFTMASTER_AUTO_REPLACE: "true" # a container never starts before its volume is mounted
  RAFTMASTER_TOKEN_FILE: /secrets/token
  RAFTCTL_TOKEN_FILE: /secrets/token
  RAFTCTL_ENDPOINTS: http://m1:8080,http://m2:8080,http://m3:8080

x-worker: &worker
  image: ${COMPOSE_PROJECT_NAME}-worker:local
  pull_policy: never # token builds it
  depends_on: [m1, m2, m3]
  environment:
    RAFTMASTER_CLUSTER: *cluster
    MASTER: *cluster # the default of spark-submit
    SPARK_WORKER_CORES: "2"
    SPARK_WORKER_MEMORY: 2g
  restart: on-failure
  stop_grace_period: 30s
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  # Generates the admin token once, for the masters' user. It uses the workers' image because that has a shell.
  token:
    image: ${COMPOSE_PROJECT_NAME}-worker:local
    build: { <<: *build, target: worker }
    user: "0:0"
    entrypoint: []
    command:
      - sh
      - -ec
      - |
        umask 077
        test -s /secrets/token || head -c 33 /dev/urandom | base64 > /secrets/token
        chown 65532 /secrets/token
    network_mode: none
    volumes: ["secrets:/secrets"]
  m1:
    <<: *master
    build: *build
    hostname: m1
    environment: { <<: *master-environment, SPARK_MASTER_HOST: m1 }
    ports: ["127.0.0.1:8081:8080"]
    volumes: ["m1:/data", "secrets:/secrets:ro"]
  m2:
    <<: *master
    hostname: m2
    environment: { <<: *master-environment, SPARK_MASTER_HOST: m2 }
    ports: ["127.0.0.1:8082:8080"]
    volumes: ["m2:/data", "secrets:/secrets:ro"]
  m3:
    <<: *master
    hostname: m3
    environment: { <<: *master-environment, SPARK_MASTER_HOST: m3 }
    ports: ["127.0.0.1:8083:8080"]
    volumes: ["m3:/data", "secrets:/secrets:ro"]
  w1:
    <<: *worker
    hostname: w1
    command: [worker, --host, w1]
  w2:
    <<: *worker
    hostname: w2
    command: [worker, --host, w2]
  # For "docker compose run --rm raftctl drill". In a master's container, raftctl would die with the master it stops.
  raftctl:
    image: ${COMPOSE_PROJECT_NAME}:local
    pull_policy: never
    profiles: [tools] # not started by "up"
    entrypoint: [raftctl]
    environment: { <<: *master-environment, XDG_STATE_HOME: /tmp }
    healthcheck: { disable: true }
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    volumes: ["secrets:/secrets:ro"]

volumes:
  m1: {}
  m2: {}
  m3: {}
  secrets: {}
