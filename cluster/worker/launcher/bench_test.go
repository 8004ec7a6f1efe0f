package launcher_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/cluster/worker/launcher"
	"raftmaster/cluster/worker/launcher/launchertest"
	"raftmaster/transport/spark/sparkmsg"
)

// BenchmarkExecutor builds a typical executor command with a realistic number of jars in the installation.
func BenchmarkExecutor(b *testing.B) {
	dir, jdk := b.TempDir(), b.TempDir()
	r := launchertest.Recording{Release: "4.3.0", Scala: "2.13", SLF4J: []string{"slf4j-api-2.0.17.jar"}}
	require.NoError(b, r.MakeHome(dir))
	require.NoError(b, launchertest.MakeJava(jdk))
	for i := range 250 {
		require.NoError(b, os.WriteFile(filepath.Join(dir, "jars", fmt.Sprintf("some-library-%d.jar", i)), nil, 0o644))
	}
	home, err := launcher.OpenHome(dir)
	require.NoError(b, err)
	w := &launcher.Worker{
		Home: home, Env: append(os.Environ(), "JAVA_HOME="+jdk), ID: "worker-1", Host: "127.0.0.1", Port: 1,
	}
	spec := launcher.ExecutorSpec{
		AppID: "app-1", Cores: 1, MemoryMB: 1024,
		Command: sparkmsg.Command{MainClass: "Main", Arguments: []string{"--app-id", "{{APP_ID}}"}},
	}
	for range 30 {
		spec.Command.JavaOpts = append(spec.Command.JavaOpts,
			"--add-opens=java.base/java.util.concurrent.atomic=ALL-UNNAMED")
	}
	for b.Loop() {
		if _, err := w.Executor(spec); err != nil {
			b.Fatal(err)
		}
	}
}
