package doccheck

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/realspark"
)

var growth = scenario{
	cluster: "secured-cluster",
	values: "KEPT=m1 ANY=m1 NEW='m2 m3' LIST=m1:7077,m2:7077,m3:7077 RECOVERY=$ROOT/shared " +
		"ENDPOINTS=https://m1:8080,https://m2:8080,https://m3:8080",
	story: "prepare grow-stop grow-rename grow new-list",
}

// startWorker starts a worker with one core. Its java adds its PID to ~/drivers, and runs as long as the worker.
const startWorker = `mkdir -p ~/spark/{jars,bin}
touch ~/spark/jars/spark-core_2.13-4.3.0.jar ~/spark/bin/load-spark-env.sh ~/app.jar
cat > ~/spark/bin/java <<END
#!/bin/sh
[ "\$1" = -version ] && exit
echo \$\$ >> $HOME/drivers
while kill -0 \$PPID; do sleep 1; done
END
chmod +x ~/spark/bin/java
SPARK_HOME=~/spark JAVA_HOME=~/spark SPARK_CONF_DIR=~/security/workers/m4 SPARK_LOCAL_IP=m4 \
  raftmaster worker --cores 1 --memory 2g spark://m1:7077 &> $AT/log &
echo $! > $AT/pid`

// startLoneMaster follows the procedure for three masters with only the first, which gets a recovery directory.
func (s *site) startLoneMaster(procedure string) {
	s.run("m1", "sed -i /^RAFTMASTER_DATA_DIR=/d /etc/raftmaster/master.env")
	s.run("m1", "echo SPARK_MASTER_OPTS=-Dspark.deploy.recoveryDirectory=$RECOVERY >> /etc/raftmaster/master.env")
	alone := strings.NewReplacer(masters, "m1", "m1 m2 m3", "m1", ",m2:7077,m3:7077", "", "w1,w2", "m4")
	for _, st := range s.documented[procedure] {
		s.run(alone.Replace(st.prompt), alone.Replace(st.command))
	}
}

// shrinkToPair leaves m1 and m2 as a healthy cluster that lists only them.
func (s *site) shrinkToPair() {
	s.run(operator, `[ "$(raftctl leader)" != m3:7077 ] || raftctl transfer-leadership --yes`)
	s.run(operator, "retry raftctl peers remove m3 --dry-run && raftctl peers remove m3 --yes")
	s.run(masters, "systemctl disable --now raftmaster")
	s.run("m1,m2", "echo RAFTMASTER_CLUSTER=spark://m1:7077,m2:7077 >> /etc/raftmaster/master.env")
	s.run("m1,m2", "systemctl enable --now raftmaster")
	s.run(operator, "export RAFTCTL_ENDPOINTS=https://m1:8080,https://m2:8080")
	require.Contains(s.t, s.run(operator, "retry raftctl health"), "add a third")
}

func TestLoneMasterGrowsWithItsDrivers(t *testing.T) {
	capability.NeedProgram(t, "bash")
	capability.NeedTime(t)
	programs := t.TempDir()
	_, err := realspark.Build(programs, "-ldflags=-s -w")
	require.NoError(t, err)
	s := newSite(t, simulate(t, programs, len(scenarios)), checkout)
	s.set(growth.values)
	s.startLoneMaster(growth.cluster)
	s.run("m4", startWorker)
	const submit = submitClass + "Main file://$HOME/app.jar"
	running := s.find(operator, submit, `(driver-[\d-]+)`)
	s.await(operator, "test -s ~/drivers")
	waiting := s.find(operator, submit, `(driver-[\d-]+)`)

	for name := range strings.FieldsSeq(growth.story) {
		if name == "grow-rename" { // An operator who forgets it, and starts the new masters too, loses nothing.
			s.run("new", "systemctl start raftmaster")
			s.run("kept", "! systemctl start raftmaster || retry systemctl --quiet is-failed raftmaster")
			s.run("kept", `journalctl -u raftmaster | grep "$RECOVERY/raftmaster-m1-7077, .* $RECOVERY/raftmaster;"`)
			s.run("new", "systemctl stop raftmaster")
		}
		s.follow(name)
	}
	s.checkCluster(running)

	// A new master knows both drivers, and controls the worker.
	s.run(operator, "raftctl transfer-leadership --yes && retry raftctl health")
	s.await(operator, "raftctl drivers --state running | grep "+running)
	require.Contains(t, s.run(operator, "raftctl drivers --state submitted"), waiting)
	require.Len(t, strings.Fields(s.run(operator, "cat ~/drivers")), 1, "processes of drivers")
	s.run(operator, "kill -0 $(cat ~/drivers)")
	s.run(operator, "raftctl kill driver --yes "+running)
	s.await(operator, "raftctl drivers --state running | grep "+waiting)
	s.run("m4", "stop_master TERM")
}
