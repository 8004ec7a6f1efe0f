package realspark

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config/sparkenv"
	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/worker/launcher"
	"raftmaster/cluster/worker/launcher/launchertest"
)

var (
	launcherSeed = flag.Uint64("launcher-seed", 1,
		"seed of the commands that are compared with Spark's command builder")
	launcherCases  = flag.Int("launcher-cases", 150, "commands for each of the four worker environments")
	recordLauncher = flag.Bool("record-launcher", false, "write the golden files of cluster/worker/launcher")
)

// recordedCases of each environment go into the golden files.
const recordedCases = 28

const launcherTestdata = "../../worker/launcher/testdata"

// Random commands produce the same arguments, environments and log headers as Spark's CommandUtils.
func TestLauncherAgainstSparksBuilder(t *testing.T) {
	selectTest(t)
	for _, release := range releases() {
		t.Run(release, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
			defer cancel()
			spark, err := Install(ctx, release, t.Logf)
			require.NoError(t, err)
			home, err := launcher.OpenHome(spark.Home)
			require.NoError(t, err)
			classes := compileOracle(ctx, t, spark)
			var recordings []launchertest.Recording
			for i, env := range launchertest.Environments() {
				seed := *launcherSeed<<8 + uint64(i)
				recordings = append(recordings, compareLauncher(ctx, t, home, classes, env, seed))
			}
			if *recordLauncher {
				writeRecordings(t, release, recordings)
			}
		})
	}
}

// Child processes get the same environment as a JVM started by spark-class.
func TestEnvironmentOfSparkClass(t *testing.T) {
	selectTest(t)
	for _, release := range releases() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
		defer cancel()
		spark, err := Install(ctx, release, t.Logf)
		require.NoError(t, err)
		home, err := launcher.FindHome(spark.Home, nil)
		require.NoError(t, err)
		conf, out := t.TempDir(), filepath.Join(t.TempDir(), "answers")
		script := "SPARK_WORKER_CORES=3\nMULTI='a\nb=c'\nunset GONE\nPATH=$PATH:/more\n"
		require.NoError(t, os.WriteFile(filepath.Join(conf, "spark-env.sh"), []byte(script), 0o644))
		base := []string{"PATH=" + os.Getenv("PATH"), "HOME=" + conf, "SPARK_CONF_DIR=" + conf, "GONE=1", "KEPT= x ",
			"LC_ALL=C.UTF-8",
			"SPARK_DIST_CLASSPATH=" + compileOracle(ctx, t, spark)}
		ours, _, err := sparkenv.Load(ctx, home.Dir, base)
		require.NoError(t, err)
		cmd := exec.CommandContext(ctx, filepath.Join(spark.Home, "bin", "spark-class"), "LauncherOracle",
			"environment", os.DevNull, out)
		cmd.Env, cmd.Dir = append(base, "SPARK_HOME="+home.Dir), "."
		output, err := cmd.CombinedOutput()
		require.NoError(t, err, "spark-class\n%s", lastLines(string(output), 30))
		text, err := os.ReadFile(out)
		require.NoError(t, err)
		var got launchertest.Answer
		require.NoError(t, json.Unmarshal(text, &got))
		want := launchertest.Entries(got.Env)
		slices.Sort(ours)
		assert.Equal(t, want, ours, "the environment that spark-class of %s sets", release)
	}
}

func compileOracle(ctx context.Context, t *testing.T, spark Spark) (classes string) {
	t.Helper()
	javac, err := findCompiler()
	if errors.Is(err, ErrNoCompiler) {
		capability.Missing(t, "%v", err)
	}
	require.NoError(t, err)
	classes = t.TempDir()
	cmd := exec.CommandContext(ctx, javac, "-nowarn", "-proc:none", "-cp", filepath.Join(spark.Home, "jars", "*"), "-d",
		classes,
		filepath.Join(launcherTestdata, "LauncherOracle.java"))
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "javac\n%s", out)
	return classes
}

// compareLauncher compares both builders in one worker environment and returns the first cases with Spark's results.
func compareLauncher(
	ctx context.Context, t *testing.T, home *launcher.Home, classes string, env map[string]string, seed uint64,
) launchertest.Recording {
	t.Helper()
	java, err := JavaHome()
	require.NoError(t, err)
	root := t.TempDir()
	require.NoError(t, launchertest.MakeRoot(root, filepath.Join(java, "bin", "java")))
	cases, err := launchertest.Place(launchertest.Generate(seed, *launcherCases), root, home.Dir, java)
	require.NoError(t, err)
	env["SPARK_SCALA_VERSION"] = home.Scala // spark-class exports it, and Spark's builder needs it
	placed, err := launchertest.Place(env, root, home.Dir, java)
	require.NoError(t, err)
	answers := askSpark(ctx, t, home, classes, launchertest.Entries(placed), cases)
	rec := launchertest.Recording{Release: home.Release, Scala: home.Scala, Env: env}
	failed := 0
	for i, c := range cases {
		if i < recordedCases {
			rec.Pairs = append(rec.Pairs, launchertest.Pair{Case: c, Answer: answers[i]})
		}
		ours := c.Ask(home, launchertest.Entries(placed), t.TempDir())
		if strings.HasPrefix(home.Release, "3.2.") || strings.HasPrefix(home.Release, "3.3.") {
			answers[i].Header = "" // their default redaction hides less (no access.key)
		}
		if d := launchertest.Difference(answers[i], ours); d != "" && failed < 3 {
			failed++
			text, err := json.Marshal(c)
			t.Errorf("seed %d, case %d: %s\n%s (%v)", seed, i, d, text, err)
		}
	}
	rec.Pairs, err = launchertest.Unplace(rec.Pairs, root, home.Dir, java)
	require.NoError(t, err)
	jars, err := filepath.Glob(filepath.Join(home.Dir, "jars", "slf4j-api-*"))
	require.NoError(t, err)
	for _, jar := range jars {
		rec.SLF4J = append(rec.SLF4J, filepath.Base(jar))
	}
	return rec
}

// askSpark runs LauncherOracle in the worker's environment.
func askSpark(
	ctx context.Context, t *testing.T, home *launcher.Home, classes string, env []string, cases []launchertest.Case,
) []launchertest.Answer {
	t.Helper()
	java, err := JavaHome()
	require.NoError(t, err)
	dir := t.TempDir()
	var requests bytes.Buffer
	encoder := json.NewEncoder(&requests)
	encoder.SetEscapeHTML(false)
	for _, c := range cases {
		require.NoError(t, encoder.Encode(c))
	}
	in, out := filepath.Join(dir, "requests"), filepath.Join(dir, "answers")
	require.NoError(t, os.WriteFile(in, requests.Bytes(), 0o644))
	opens := []string{"java.base/java.lang=ALL-UNNAMED", "java.base/sun.nio.ch=ALL-UNNAMED",
		"java.base/java.nio=ALL-UNNAMED"}
	args := []string{"-Xmx512m", "-cp", classes + ":" + filepath.Join(home.Dir, "jars", "*")}
	for _, o := range opens {
		args = append(args, "--add-opens", o)
	}
	cmd := exec.CommandContext(ctx, filepath.Join(java, "bin", "java"),
		append(args, "LauncherOracle", home.Dir, in, out)...)
	cmd.Env = env
	output, err := cmd.CombinedOutput()
	require.NoError(t, err, "LauncherOracle\n%s", lastLines(string(output), 30))
	f, err := os.Open(out)
	require.NoError(t, err)
	defer func() { _ = f.Close() }() // only read
	var answers []launchertest.Answer
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		var a launchertest.Answer
		require.NoError(t, json.Unmarshal(lines.Bytes(), &a))
		answers = append(answers, a)
	}
	require.NoError(t, lines.Err())
	require.Equal(t, len(cases), len(answers), "number of results")
	return answers
}

func writeRecordings(t *testing.T, release string, recordings []launchertest.Recording) {
	t.Helper()
	text, err := json.MarshalIndent(recordings, "", " ")
	require.NoError(t, err)
	path := filepath.Join(launcherTestdata, fmt.Sprintf("spark-%s.json", strings.TrimSpace(release)))
	require.NoError(t, os.WriteFile(path, append(text, '\n'), 0o644))
}
