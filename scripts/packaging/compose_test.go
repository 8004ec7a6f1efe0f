package packaging

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/tier"
)

// needEngine skips the test below tier long, and returns the name of the compose project that with-engine has
// reserved. All containers, volumes and images of the tests begin with that name.
func needEngine(t *testing.T) string {
	t.Helper()
	if !tier.Includes(tier.Long) {
		t.Skip("LEFT OUT: run scripts/test compose")
	}
	name := os.Getenv("COMPOSE_PROJECT_NAME")
	require.Regexp(t, `^raftmaster-test-`, name, "this test needs go test -exec $PWD/scripts/packaging/with-engine")
	return name
}

// project runs shell commands in a temporary directory, where "docker compose" refers to one compose file.
type project struct {
	t         *testing.T
	dir, file string
}

func newProject(t *testing.T, file string) *project {
	file, err := filepath.Abs(file)
	require.NoError(t, err)
	p := &project{t: t, dir: t.TempDir(), file: file}
	t.Cleanup(func() {
		if t.Failed() {
			logs := p.run("docker compose logs --tail 40")
			t.Log(logs)
		}
		p.run("docker compose down --volumes --timeout 1")
	})
	return p
}

func (p *project) command(line string) *exec.Cmd {
	cmd := exec.Command("sh", "-ec", line)
	cmd.Dir = p.dir
	cmd.Env = append(os.Environ(), "COMPOSE_FILE="+p.file)
	return cmd
}

// start runs a command in the background. wait fails the test unless it succeeds, and returns its standard output.
func (p *project) start(line string) (wait func() string) {
	p.t.Helper()
	var stdout, stderr strings.Builder
	cmd := p.command(line)
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	require.NoError(p.t, cmd.Start())
	return func() string {
		p.t.Helper()
		require.NoError(p.t, cmd.Wait(), "%s\n%s%s", line, &stdout, &stderr)
		return stdout.String()
	}
}

func (p *project) run(line string) string {
	p.t.Helper()
	return p.start(line)()
}

// await repeats a command until it succeeds and its output matches the pattern. It returns the submatches.
func (p *project) await(pattern, line string) (match []string) {
	p.t.Helper()
	eventually.NoError(p.t, fmt.Sprintf("%q in the output of %s", pattern, line), func() error {
		out, err := p.command(line).CombinedOutput()
		match = regexp.MustCompile(pattern).FindStringSubmatch(string(out))
		if err != nil || match == nil {
			return errors.Join(err, errors.New(string(out)))
		}
		return nil
	})
	return match
}

// blockingJob has one task, which runs until the file /tmp/finish exists in its worker's container.
const blockingJob = `
import os, time, pyspark
def task(_):
    open("/tmp/started", "w").close()
    while not os.path.exists("/tmp/finish"):
        time.sleep(0.1)
    return "finished in attempt %d" % pyspark.TaskContext.get().attemptNumber()
print(pyspark.SparkContext(appName="blocking").parallelize([0], 1).map(task).collect())
`

// startJob submits blockingJob in a worker's container and waits until its task runs there. finish ends the task, and
// checks that it has run only once.
func (p *project) startJob(worker string) (finish func()) {
	p.t.Helper()
	in := "docker compose exec -T " + worker
	require.NoError(p.t, os.WriteFile(filepath.Join(p.dir, "job.py"), []byte(blockingJob), 0o600))
	p.run(in + " tee /tmp/job.py < job.py")
	wait := p.start(in + " timeout 600 spark-submit --total-executor-cores 1 /tmp/job.py")
	p.await("", in+" ls /tmp/started")
	return func() {
		p.t.Helper()
		p.run(in + " touch /tmp/finish")
		assert.Contains(p.t, wait(), "finished in attempt 0", "the job's result")
	}
}

// documented returns the matches of a pattern's first group in the installation guide.
func documented(t *testing.T, pattern string) (found []string) {
	t.Helper()
	guide := read(t, "../../docs/operations/install.md")
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(guide, -1) {
		found = append(found, m[1])
	}
	require.NotEmpty(t, found, "install.md has nothing like %s", pattern)
	return found
}

// The guide's commands work one after the other, a job survives the leader, and the state survives the containers.
func TestDeployCompose(t *testing.T) {
	needEngine(t)
	p := newProject(t, "compose.yaml")
	const printToken = "docker compose run --rm token cat /secrets/token"
	var out string
	for _, line := range documented(t, `\n    (docker compose .*)`) {
		out += p.run(line)
	}
	token := p.run(printToken)
	assert.Contains(t, out, "Pi is roughly 3.")
	assert.Contains(t, out, token)
	p.run("docker compose exec -T m1 raftctl snapshot inspect - --verify < state.snap")
	checkSignIn(t, strings.TrimSpace(token))

	p.run("docker compose exec m1 raftctl drain w2 --yes")
	finish := p.startJob("w1")
	assert.NotContains(t, p.run("docker compose exec m1 raftctl workers"), "cannot connect")
	leader := p.await(`(m\d):7077`, "docker compose exec m1 raftctl leader")[1]
	standby := map[string]string{"m1": "m2", "m2": "m3", "m3": "m1"}[leader]
	p.run("docker compose kill " + leader)
	p.await(`m[^`+leader[1:]+`]:7077`, "docker compose exec "+standby+" raftctl leader")
	p.await(`blocking +RUNNING`, "docker compose exec "+standby+" raftctl apps")
	p.run("docker compose start " + leader)
	p.await("", "docker compose exec "+leader+" raftctl health")
	finish()
	p.await(`blocking +FINISHED`, "docker compose exec "+leader+" raftctl apps")

	p.run("docker compose stop")
	assert.Equal(t, strings.Repeat("0\n", 6), p.run("docker compose ps --all --format '{{.ExitCode}}'"),
		"exit codes after SIGTERM")
	p.run("docker compose down; docker compose up --detach")
	p.await(`(?s)(FINISHED.*){2}`, "docker compose exec m1 raftctl apps")
	p.await(`w1.* ALIVE`, "docker compose exec m1 raftctl workers")
	p.await(`^(healthy\n){3}$`, "docker compose ps --format '{{.Health}}' m1 m2 m3")
	assert.Equal(t, token, p.run(printToken), "the restart has changed the token")
}

// checkSignIn signs in at the first published port and uses all three, as a browser does through an Ingress that ends
// TLS and balances between the masters.
func checkSignIn(t *testing.T, token string) {
	var cookies []*http.Cookie
	send := func(method, address, form string, wantStatus int) (http.Header, string) {
		r, err := http.NewRequestWithContext(t.Context(), method, address, strings.NewReader(form))
		require.NoError(t, err)
		r.Host = "spark.example"
		r.Header.Set("Origin", "https://spark.example")
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		for _, c := range cookies {
			r.AddCookie(c)
		}
		resp, err := http.DefaultTransport.RoundTrip(r)
		require.NoError(t, err)
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, wantStatus, resp.StatusCode, "%s %s: %s\n%s", method, address, resp.Status, body)
		cookies = append(cookies, resp.Cookies()...)
		return resp.Header, string(body)
	}
	form := url.Values{"token": {token}}.Encode()
	header, _ := send(http.MethodPost, "http://localhost:8081/sign-in/", form, http.StatusSeeOther)
	assert.Equal(t, "/", header.Get("Location"))
	for _, port := range []string{"8081", "8082", "8083"} {
		_, page := send(http.MethodGet, "http://localhost:"+port, "", http.StatusOK)
		assert.Contains(t, page, "/sign-out/", "the master at port %s has not accepted the sign-in", port)
	}
}

// The guide's other ways to build an image work, and both images run as a user that they do not know.
func TestDeployImages(t *testing.T) {
	name := needEngine(t)
	p := newProject(t, "compose.yaml")
	root, err := filepath.Abs("../..")
	require.NoError(t, err)
	image := documented(t, `\n    docker build .* -t (\S+)`)[0]
	build := documented(t, `\n    (docker build .*)`)[0]
	build = fmt.Sprintf("cd %q; %s --build-arg GO_IMAGE --build-arg SPARK_IMAGE", root, build)
	p.run(strings.ReplaceAll(build, image, name+":local"))
	p.run(strings.ReplaceAll(build, image, name+"-worker:local") + " --target worker")

	steps := strings.Join(documented(t, `\n    ((COPY|RUN) .*)`), "\n")
	steps = strings.ReplaceAll(steps, image, name+":local")
	file := fmt.Sprintf("FROM %s\n%s\n", os.Getenv("SPARK_IMAGE"), steps)
	require.NoError(t, os.WriteFile(filepath.Join(p.dir, "Dockerfile"), []byte(file), 0o600))
	p.run("docker build --tag " + name + "-shim:local .")
	p.await("raftmaster server",
		"docker run --rm "+name+"-shim:local /opt/spark/bin/spark-class org.apache.spark.deploy.master.Master --help")

	require.NoError(t, os.WriteFile(filepath.Join(p.dir, "compose.yaml"), fmt.Appendf(nil, `services:
  m: {image: "%s:local", user: "54321", hostname: m, command: [server, --host, m]}
  w: {image: "%[1]s-worker:local", user: "54321", command: [worker, --memory, 2g, "spark://m:7077"],
      environment: {MASTER: "spark://m:7077"}}`, name), 0o600))
	p = newProject(t, filepath.Join(p.dir, "compose.yaml"))
	p.run("docker compose up --detach")
	p.await("ALIVE", "docker compose exec m raftctl workers")
	finish := p.startJob("w")
	finish()
}
