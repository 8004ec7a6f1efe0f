package doccheck

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/tier"
)

const (
	workers  = "w1,w2"
	units    = "raftmaster raftmaster-worker"
	settings = "/etc/raftmaster/master.env /etc/raftmaster/worker.env"

	mountVolume = "mount --bind /srv/volume /var/lib/raftmaster"
)

// systemdScenarios need more than the simulation has.
var systemdScenarios = []scenario{
	{"power-cut", "cluster", "", "LATE-NETWORK SAME-DATA"},
	{"workers", "secured-cluster", "", "workers WORKER-LOGS WORKERS-RETURN"},
	{"volume", "cluster", "LOST=m3", "ADD-VOLUMES volume LATE-VOLUMES SAME-DATA NEW-VOLUMES replace"},
	{"volume-in-fstab", "cluster", "LOST=m3", "ADD-VOLUMES FSTAB volume LATE-VOLUMES SAME-DATA NEW-VOLUMES replace"},
	{
		"volumes-lost", "cluster", "LOST='m1 m2 m3' BACKUP=last.snap FIRST=m2 OTHERS='m1 m3'",
		"ADD-VOLUMES volume BACK-UP NEW-VOLUMES triage await-restore restore end-restore check " +
			"NEW-VOLUMES await-restore-alone restore end-restore-alone add-others check",
	},
	{
		"scheduled-backup", "secured-cluster", "LOST='m1 m2 m3'",
		"BACKUP-IN-TMP schedule-backups restart fetch-backups NEWEST-BACKUP CRASH LOSE-DISKS " +
			"choose-backup await-restore restore end-restore check",
	},
	{"downgrade", "cluster", "PACKAGE=0.3.0.deb", "downgrade restart SAME-DATA"},
}

// hosts are the Debian machines of scripts/packaging/systemd-host. The operator is not root.
type hosts struct {
	t     *testing.T
	shell *shell
}

// bootSite boots the operator's machine and the named ones. A release is "new" for the package under test, or the
// version of an earlier one. The machines have that release, but the documents are those in the package under test.
func bootSite(t *testing.T, release string, names ...string) *site {
	if !tier.Includes(tier.Long) {
		t.Skip("LEFT OUT: run scripts/test systemd")
	}
	packages := os.Getenv("RAFTMASTER_TEST_PACKAGES")
	require.NotEmpty(t, packages, "this test needs go test -exec $PWD/scripts/packaging/with-systemd")
	unpacked := t.TempDir()
	mustRun(t, "dpkg-deb", "--extract", filepath.Join(packages, "new.deb"), unpacked)
	documents := os.DirFS(filepath.Join(unpacked, "usr/share/doc/raftmaster"))

	h := &hosts{t: t}
	for _, name := range append([]string{operator}, names...) {
		mustRun(t, "systemd-host", "create", name)
		t.Cleanup(func() { h.remove(name) })
		mustRun(t, "systemd-host", "run", name, "sh", "-c", "ln -s /packages/* .")
	}
	mustRun(t, "systemd-host", "run", operator, "dpkg", "--install", release+".deb")
	login := exec.Command("systemd-host", "run", operator, "runuser", "--login", "tester")
	h.shell = startShell(t, login, h.path(operator, "/home/tester/output"))
	return newSite(t, h, documents)
}

func mustRun(t *testing.T, name string, args ...string) {
	t.Helper()
	output, err := exec.Command(name, args...).CombinedOutput()
	require.NoError(t, err, "%s %q\n%s", name, args, output)
}

func (h *hosts) remove(name string) {
	if h.t.Failed() && name != operator {
		journal, _ := h.execute(name, "journalctl --quiet --lines 25 --unit 'raftmaster*'")
		h.t.Logf("journal of %s:\n%s", name, journal)
	}
	mustRun(h.t, "systemd-host", "delete", name)
}

func (h *hosts) path(machine, name string) string {
	return filepath.Join("/run/hosts", machine, "root", name)
}

func (h *hosts) execute(machine, script string) (output string, code int) {
	if machine == operator {
		return h.shell.run(script)
	}
	cmd := exec.Command("systemd-host", "run", machine, "timeout", "3m", "bash", "-c", script)
	data, err := cmd.CombinedOutput()
	require.NotNil(h.t, cmd.ProcessState, "start systemd-host: %v", err)
	return string(data), cmd.ProcessState.ExitCode()
}

// control applies each command of systemd-host to all machines of the prompt.
func (s *site) control(prompt string, commands ...string) {
	s.t.Helper()
	for _, command := range commands {
		for _, name := range s.machinesOf(prompt) {
			mustRun(s.t, "systemd-host", command, name)
		}
	}
}

// install installs a release without a terminal, so that a question is an error.
func (s *site) install(prompt, release string) {
	s.t.Helper()
	s.run(prompt, "apt-get install -y ./"+release+".deb")
}

// provide puts a release on the masters under the file name that the README installs.
func (s *site) provide(release string) {
	file := matches(`install \./(\S+)`, s.documented["cluster"][0].command)
	require.Len(s.t, file, 1, "packages in the README's first command")
	s.run(masters, "cp "+release+".deb "+file[0])
}

// TestSystemdRunbook runs the procedures of the documents, as they are written, on Debian with the package.
func TestSystemdRunbook(t *testing.T) {
	for _, sc := range slices.Concat(systemdScenarios, scenarios) {
		t.Run(sc.name, func(t *testing.T) {
			names := matches(`\b(m\d)\b`, masters+" "+sc.values)
			if strings.Contains(sc.story, "workers") {
				names = append(names, "w1", "w2")
			}
			s := bootSite(t, "new", names...)
			s.provide("new")
			for _, name := range names {
				if sc.cluster != "cluster" || !strings.Contains(masters, name) {
					s.install(name, "new")
				}
			}
			s.play(sc)
		})
	}
}

func TestSystemdUpgradeAndRollback(t *testing.T) {
	for _, release := range []string{"0.2.0", "0.3.0"} {
		t.Run(release, func(t *testing.T) {
			s := bootSite(t, release, "m1", "m2", "m3")
			s.provide(release)
			driver := s.start("cluster")
			s.run(masters, "echo SPARK_HOME=/opt/spark >> /etc/raftmaster/worker.env")
			snapshot := "{ cat " + settings + "; stat -c '%U:%G %a' " + settings + "; systemctl is-enabled raftmaster; }"
			const pid = "systemctl show --property MainPID raftmaster"
			s.run(masters, snapshot+" > settings; "+pid+" > pid")

			s.install(masters, "new")
			s.run(masters, snapshot+" | diff settings -")
			s.run(masters, pid+" | diff pid -")
			s.follow("restart")
			s.checkCluster(driver)

			s.set("PACKAGE=0.3.0.deb")
			s.follow("downgrade")
			s.run(masters, snapshot+" | diff settings -")
			s.follow("restart")
			require.Equal(t, 3, strings.Count(s.run(operator, "raftctl status"), " 0.3.0"), "masters of 0.3.0")
			s.checkCluster(driver)
		})
	}
}

// checkNothingStarts boots m1 again, and checks that both units stay off.
func (s *site) checkNothingStarts() {
	s.control("m1", "cut", "boot")
	s.run("m1", "systemctl is-system-running --wait || true")
	for unit := range strings.FieldsSeq(units) {
		state := s.run("m1", "systemctl show --value --property ActiveState,UnitFileState "+unit)
		assert.Equal(s.t, "inactive\ndisabled\n", state, unit)
	}
}

func TestSystemdFirstBoot(t *testing.T) {
	s := bootSite(t, "new", "m1")
	s.install("m1", "new")
	// This makes the next boot a first boot; see machine-id(5). The file may be a mount point.
	s.run("m1", "umount --quiet /etc/machine-id; rm /etc/machine-id")
	s.run("m1", "cp /usr/lib/systemd/system/raftmaster-worker.service /etc/systemd/system/no-preset.service")
	s.checkNothingStarts()
	s.run("m1", "systemctl is-enabled no-preset") // shows that it was a first boot
}

func TestSystemdPurge(t *testing.T) {
	for _, release := range []string{"new", "0.3.0"} {
		t.Run(release, func(t *testing.T) {
			s := bootSite(t, "new", "m1")
			s.install("m1", release)
			s.run("m1", "systemctl enable "+units+" && systemctl start raftmaster")
			s.run("m1", "apt-get purge -y raftmaster")
			s.run("m1", "! pgrep raftmaster")
			s.run("m1", "test -e "+dataDir+"/identity.json")
			if release == "new" {
				assert.Empty(t, s.run("m1", "find /etc -path '*raftmaster*'"), "files after the purge")
			}
			s.install("m1", "new")
			s.checkNothingStarts()
		})
	}
}

// Unlike a purge, a removal keeps the settings, and the next installation goes on with them.
func TestSystemdRemove(t *testing.T) {
	s := bootSite(t, "new", "m1")
	s.install("m1", "new")
	assert.Equal(t, "root:raftmaster 640\nroot:root 644\n", s.run("m1", "stat -c '%U:%G %a' "+settings))
	s.run("m1", "echo SPARK_MASTER_PORT=7177 >> /etc/raftmaster/master.env && systemctl enable --now raftmaster")
	s.run("m1", "apt-get remove -y raftmaster")
	s.install("m1", "new")
	s.control("m1", "cut", "boot")
	s.await("m1", "raftctl leader | grep :7177")
}

// lateNetwork cuts the power, and gives the masters their addresses only after their first start has failed.
func (s *site) lateNetwork() {
	// With its name on 127.0.1.1, a master would find itself in the list even without an address.
	for _, m := range s.machinesOf(masters) {
		address := s.find(operator, "getent hosts "+m, `^(\S+)`)
		s.run(m, "sed -i s/127.0.1.1/"+address+"/ /etc/hosts")
	}
	s.control(masters, "cut", "unplug", "boot")
	s.await(masters, "systemctl status raftmaster | grep code=exited")
	s.control(masters, "plug")
	s.awaitHealth()
}

// addVolumes moves each master's data to a volume, which is a bind mount of /srv/volume.
func (s *site) addVolumes() {
	s.try("m1", s.documented["volume"][0].command)
	require.NoFileExists(s.t, s.path("m1", "/var/lib/raftmaster/mounted"), "without a volume")
	for _, m := range s.machinesOf(masters) {
		s.run(m, "systemctl stop raftmaster && mkdir /srv/volume && mv /var/lib/raftmaster/* /srv/volume")
		s.run(m, mountVolume+" && systemctl start raftmaster")
		s.awaitHealth()
	}
}

// addVolumesToFstab uses the options in install.md. The mount helper of the type "late" waits for attachVolumes.
func (s *site) addVolumesToFstab() {
	options := s.find(operator, "grep LABEL= /usr/share/doc/raftmaster/docs/operations/install.md", `ext4 (.*)`)
	s.run(masters, "echo volume /var/lib/raftmaster late "+options+" >> /etc/fstab")
	helper := "#!/bin/sh\nuntil test -e /run/attached; do sleep 0.1; done\n" + mountVolume
	s.run(masters, "echo '"+helper+"' > /sbin/mount.late && chmod +x /sbin/mount.late")
}

// attachVolumes lets systemd mount the volumes that are in fstab, and mounts the others.
func (s *site) attachVolumes(prompt string) {
	s.run(prompt, "if grep -q raftmaster /etc/fstab; then touch /run/attached; else "+mountVolume+"; fi")
	s.await(prompt, "mountpoint -q /var/lib/raftmaster")
}

// lateVolumes cuts the power, and brings the volumes back only after systemd's default timeout, which it shortens.
func (s *site) lateVolumes() {
	const timeout = 15 * time.Second
	s.run(masters, "echo DefaultTimeoutStartSec="+timeout.String()+" >> /etc/systemd/system.conf")
	driver := s.submit()
	s.control(masters, "cut", "boot")
	time.Sleep(timeout)
	s.run(operator, "! "+submitDriver)
	s.run(masters, "test ! -e "+dataDir)
	s.attachVolumes(masters)
	s.checkCluster(driver)
}

// newVolumes boots the lost masters with empty volumes, on which they must not start yet.
func (s *site) newVolumes() {
	s.control("lost", "cut", "boot")
	s.run("lost", "rm -r /srv/volume && mkdir -p /srv/volume/lost+found")
	s.attachVolumes("lost")
	s.run("lost", "! systemctl restart raftmaster")
}

// backupInTmp checks that a master does not claim to save backups where its unit would delete them.
func (s *site) backupInTmp() {
	s.run("m1", "echo RAFTMASTER_SNAPSHOT_DIR=/var/tmp/backups >> /etc/raftmaster/master.env")
	s.run("m1", "systemctl restart raftmaster")
	s.run(operator, "retry sh -c 'raftctl status -o json | grep backup_failed'")
	s.run("m1", "sed -i /^RAFTMASTER_SNAPSHOT_DIR=/d /etc/raftmaster/master.env && systemctl restart raftmaster")
	s.awaitHealth()
}

// workerLogs reads an executor's log, for which the leader must accept the worker's certificate.
func (s *site) workerLogs() {
	app := s.find(operator, "raftctl apps --state completed --limit 1", `(app-[\d-]+)`)
	require.Contains(s.t, s.run(operator, "raftctl logs "+app), "CoarseGrainedExecutorBackend")
}

// workersReturn cuts the power of the whole cluster. The workers boot first, and without their addresses.
func (s *site) workersReturn() {
	s.control(masters, "cut")
	s.control(workers, "cut", "unplug", "boot")
	s.await(workers, "systemctl status raftmaster-worker | grep code=exited")
	s.control(workers, "plug")
	s.control(masters, "boot")
	s.await(workers, "journalctl --boot --unit raftmaster-worker --grep 'Successfully registered'")
	s.run(operator, "retry raftctl canary")
}
