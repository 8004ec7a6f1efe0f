version: "2"

run:
  timeout: 20m

linters:
  default: none
  enable:
    - depguard
    - errcheck
    - errorlint
    - exhaustive
    - govet
    - ineffassign
    - lll
    - revive
    - staticcheck
    - testifylint
    - unparam
    - unused
  settings:
    # An import must satisfy every rule whose files match. In the lax mode, allow lists the exceptions to deny. Entries
    # are prefixes, and no entry of a list may be a prefix of another, because depguard compares only the nearest.
    depguard:
      rules:
        logging:
          files: ["!$test"]
          deny:
            - pkg: log/slog
              desc: use github.com/hashicorp/go-hclog
        raft:
          files:
            - "!${base-path}/transport/raftnet/**"
            - "!${base-path}/cluster/master/{node,raftstore}/**"
          deny:
            - pkg: github.com/hashicorp/raft
              desc: only raftnet, node and raftstore may use hashicorp/raft
        release:
          files:
            - "!$test"
            - "!${base-path}/{scripts,cluster/testing}/**"
            - "!**/{certtest,fsmtest,launchertest,raftstoretest,sparkmsgtest}/*.go"
          deny:
            - {pkg: testing, desc: &support test support must not be linked into a release}
            - {pkg: raftmaster/cluster/master/raftstore/raftstoretest, desc: *support}
            - {pkg: raftmaster/cluster/testing, desc: *support}
            - {pkg: raftmaster/cluster/worker/launcher/launchertest, desc: *support}
            - {pkg: raftmaster/fsm/fsmtest, desc: *support}
            - {pkg: raftmaster/scripts, desc: *support}
            - {pkg: raftmaster/transport/certtest, desc: *support}
            - {pkg: raftmaster/transport/spark/sparkmsgtest, desc: *support}

        # The layers. These rules apply to tests too.
        layer-fsm:
          list-mode: lax
          files: ["${base-path}/fsm/**"]
          allow: [raftmaster/fsm]
          deny: &layer
            - pkg: raftmaster/
              desc: imports point from cmd and scripts to cluster, and from there to transport and fsm
        layer-transport:
          list-mode: lax
          files: ["${base-path}/transport/**"]
          allow: [raftmaster/transport]
          deny: *layer
        layer-cluster:
          list-mode: lax
          files: ["${base-path}/cluster/**"]
          allow: [raftmaster/cluster, raftmaster/fsm, raftmaster/transport]
          deny: *layer
        layer-cmd:
          list-mode: lax
          files: ["${base-path}/cmd/**"]
          allow: [raftmaster/cluster, raftmaster/cmd, raftmaster/fsm, raftmaster/transport]
          deny: *layer
        layer-scripts:
          list-mode: lax
          files: ["${base-path}/scripts/**"]
          allow: [raftmaster/cluster, raftmaster/fsm, raftmaster/scripts, raftmaster/transport]
          deny: *layer
        layer-none:
          files: ["!${base-path}/{cluster,cmd,fsm,scripts,transport}/**"]
          deny: *layer

        # The parts of a layer. These rules do not apply to tests and their support packages. Every part of cluster may
        # import redact, because all output goes through it.
        spark:
          list-mode: lax
          files: ["${base-path}/transport/spark/**", "!$test", "!**/*test/*.go"]
          allow:
            - raftmaster/transport/internal
            - raftmaster/transport/limit
            - raftmaster/transport/resolve
            - raftmaster/transport/sockerr
            - raftmaster/transport/spark
          deny: &part
            - pkg: raftmaster/
              desc: this part must not depend on that package; see its rule in .golangci.yml
        adminapi:
          list-mode: lax
          files: ["${base-path}/transport/adminapi/**", "!$test", "!**/*test/*.go"]
          allow:
            - raftmaster/transport/adminapi
            - raftmaster/transport/hosts
            - raftmaster/transport/resolve
            - raftmaster/transport/wait
          deny: *part
        master:
          list-mode: lax
          files:
            - "${base-path}/cluster/master/**"
            - "!${base-path}/cluster/master/{leader,node,raftstore}/**"
            - "!$test"
            - "!**/*test/*.go"
          allow:
            - raftmaster/cluster/config
            - raftmaster/cluster/disk
            - raftmaster/cluster/master
            - raftmaster/cluster/security
            - raftmaster/fsm
            - raftmaster/transport
          deny: *part
        leader:
          list-mode: lax
          files: ["${base-path}/cluster/master/leader/**", "!$test", "!**/*test/*.go"]
          allow:
            - raftmaster/cluster/internal
            - raftmaster/cluster/master/leader
            - raftmaster/cluster/security/redact
            - raftmaster/fsm
            - raftmaster/transport
          deny: *part
        node:
          list-mode: lax
          files: ["${base-path}/cluster/master/node/**", "!$test", "!**/*test/*.go"]
          allow:
            - raftmaster/cluster/disk
            - raftmaster/cluster/master/node
            - raftmaster/cluster/master/raftstore
            - raftmaster/cluster/security/redact
            - raftmaster/fsm
            - raftmaster/transport
          deny: *part
        raftstore:
          list-mode: lax
          files: ["${base-path}/cluster/master/raftstore/**", "!$test", "!**/*test/*.go"]
          allow: [raftmaster/cluster/disk, raftmaster/cluster/master/raftstore, raftmaster/cluster/security/redact]
          deny: *part
        worker:
          list-mode: lax
          files: ["${base-path}/cluster/worker/**", "!$test", "!**/*test/*.go"]
          allow:
            - raftmaster/cluster/config
            - raftmaster/cluster/disk
            - raftmaster/cluster/internal
            - raftmaster/cluster/security
            - raftmaster/cluster/worker
            - raftmaster/transport
          deny: *part
        client:
          list-mode: lax
          files: ["${base-path}/cluster/client/**", "!$test", "!**/*test/*.go"]
          allow:
            - raftmaster/cluster/client
            - raftmaster/cluster/config
            - raftmaster/cluster/security/redact
            - raftmaster/transport
          deny: *part
        ops:
          list-mode: lax
          files: ["${base-path}/cluster/ops/**", "!${base-path}/cluster/ops/migrate/**", "!$test", "!**/*test/*.go"]
          allow:
            - raftmaster/cluster/client
            - raftmaster/cluster/disk
            - raftmaster/cluster/ops
            - raftmaster/cluster/security/redact
            - raftmaster/transport
          deny: *part
        migrate:
          list-mode: lax
          files: ["${base-path}/cluster/ops/migrate/**", "!$test", "!**/*test/*.go"]
          allow:
            - raftmaster/cluster/config
            - raftmaster/cluster/disk
            - raftmaster/cluster/master/backup
            - raftmaster/cluster/master/leader
            - raftmaster/cluster/ops/migrate
            - raftmaster/cluster/security/redact
            - raftmaster/fsm
            - raftmaster/transport
          deny: *part
        config:
          list-mode: lax
          files: ["${base-path}/cluster/config/**", "!$test", "!**/*test/*.go"]
          allow:
            - raftmaster/cluster/config
            - raftmaster/cluster/disk
            - raftmaster/cluster/internal
            - raftmaster/cluster/security/redact
            - raftmaster/fsm
            - raftmaster/transport
          deny: *part
        security:
          list-mode: lax
          files: ["${base-path}/cluster/security/**", "!$test", "!**/*test/*.go"]
          allow:
            - raftmaster/cluster/config
            - raftmaster/cluster/disk
            - raftmaster/cluster/security
            - raftmaster/transport
          deny: *part
        disk:
          files: ["${base-path}/cluster/disk/**", "!$test"]
          deny: *part
        internal:
          list-mode: lax
          files: ["${base-path}/cluster/internal/**", "!$test", "!**/*test/*.go"]
          allow: [raftmaster/cluster/internal, raftmaster/cluster/security/redact]
          deny: *part
    # A switch or map literal over one of our enumerations must list every constant, even if there is a default.
    exhaustive:
      check: [switch, mapliteral]
      only-types: [^raftmaster/]
    lll:
      line-length: 120
    testifylint:
      disable-all: true
      enable: [compares, error-is-as, error-nil, expected-actual, formatter, go-require, nil-compare, useless-assert]
  exclusions:
    presets:
      - std-error-handling
    rules:
      # Test helpers often take a parameter that their current callers all set to the same value.
      - path: _test\.go
        linters: [unparam]
      - path: _test\.go|^scripts/
        linters: [exhaustive]
      # AlarmCode and RefusalCode are long lists of codes, not states. ignore-types cannot override only-types.
      - text: ': ((node\.)?Alarm|(raftnet\.)?Refused)[A-Z]'
        linters: [exhaustive]

formatters:
  enable:
    - gofmt

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
