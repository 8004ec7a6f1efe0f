package main

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/client/synthetic"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
)

// The cluster's credentials contain clusterMarker, and the secrets of applications contain appMarker.
const (
	clusterMarker = "HUSH"
	appMarker     = "PRIVATE"
	plantedSecret = clusterMarker + `-"shared"-secret`
	plantedKey    = clusterMarker + "0123456789012345678901234567890123456789" // base64url
	plantedToken  = clusterMarker + "-token-0123456789012345678901234567"
	jwsKeyName    = "spark.org.apache.spark.ui.JWSFilter.param.secretKey"
)

// plantedJava records its command line, its argument file and its environment in $OUT.
const plantedJava = `#!/bin/sh
[ "$1" = -version ] && exit
for a; do case $a in @*) cat "${a#@}";; esac; done > "$OUT/$$.file"
env > "$OUT/$$.env"
echo "$@" > "$OUT/$$.tmp" && mv "$OUT/$$.tmp" "$OUT/$$.argv"
exec sleep 600
`

var (
	plantedProperties = map[string]string{
		"spark.authenticate.secret":       plantedSecret,
		"spark.ssl.rpc.keyStorePassword":  clusterMarker + "1",
		"spark.ssl.trustStorePassword":    clusterMarker + "2",
		"spark.driver.extraJavaOptions":   "-Da=b '-Dspark.authenticate.secret=" + clusterMarker + " 3'",
		"spark.my.copy":                   plantedSecret,
		jwsKeyName:                        plantedKey,
		"spark.ssl.ui.keyStorePassword":   appMarker + "1",
		"spark.hadoop.fs.s3a.secret.key":  appMarker + "2",
		"spark.hadoop.fs.azure.sas.box.a": appMarker + "3",
		"spark.my.db":                     "jdbc:mysql://me:" + appMarker + "4@db/x",
	}
	plantedVariables = map[string]string{
		"_SPARK_AUTH_SECRET":          clusterMarker + "4",
		"_SPARK_SSL_RPC_KEY_PASSWORD": clusterMarker + "5",
		"SPARK_SUBMIT_OPTS":           "-Dspark.authenticate.secret=" + clusterMarker + "6",
		"AZURE_STORAGE_KEY":           appMarker + "5",
	}
	plantedArguments = []string{
		"--conf", "spark.authenticate.secret=" + clusterMarker + "7", plantedSecret, "--password", appMarker + "6",
	}
)

func plant(c *sparkmsg.Command) {
	c.Arguments = append(c.Arguments, plantedArguments...)
	for name, value := range plantedProperties {
		c.JavaOpts = append(c.JavaOpts, "-D"+name+"="+value)
	}
	for name, value := range plantedVariables {
		c.Environment = append(c.Environment, sparkmsg.EnvVar{Name: name, Value: value})
	}
}

// fetch returns the body of a response with the given status.
func fetch(t *testing.T, method, url, token string, body []byte, status int) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, bytes.NewReader(body))
	require.NoError(t, err)
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, status, resp.StatusCode, "status of %s: %s", url, text)
	return string(text)
}

func plantedJWS(t *testing.T) string {
	key, err := base64.RawURLEncoding.DecodeString(plantedKey)
	require.NoError(t, err)
	mac, signed := hmac.New(sha256.New, key), base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"HS256"}`))+".e30"
	mac.Write([]byte(signed))
	return signed + "." + base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}

// submitPlanted registers an application and submits three drivers, of which the last cannot fetch its jar.
func submitPlanted(t *testing.T, port, restURL, jar string) (appID string, drivers []string) {
	number, err := strconv.Atoi(port)
	require.NoError(t, err)
	common := testpeer.Common{
		Host: "127.0.0.1", Masters: []sparkmsg.Address{{Host: "127.0.0.1", Port: int32(number)}},
		WireVersion: sparkmsg.WireE, Auth: sparkauth.Config{Secret: plantedSecret},
	}
	desc := synthetic.DescribeApp("load "+plantedSecret+" password="+appMarker, common.Masters[0], 1, 128)
	desc.MaxCores = new(int32(1))
	plant(&desc.Command)
	require.NoError(t, desc.Bind(common.WireVersion))
	app, err := testpeer.NewApp(testpeer.AppConfig{Common: common, Description: desc})
	require.NoError(t, err)
	t.Cleanup(app.Close)
	appID, err = app.WaitRegistered(eventually.Timeout)
	require.NoError(t, err)

	client, err := testpeer.NewSubmitClient(testpeer.SubmitConfig{Common: common})
	require.NoError(t, err)
	defer client.Close()
	job := testpeer.DriverJob("Main", 1, 128, false, common.Masters...)
	job.JarURL = jar
	plant(&job.Command)
	r, err := client.Submit(t.Context(), job)
	require.NoError(t, err)
	require.NotNil(t, r.DriverID, r.Message)
	drivers = []string{*r.DriverID}

	for _, resource := range []string{jar, "file:/missing/" + plantedKey + "/password=" + appMarker + ".jar"} {
		body, err := json.Marshal(map[string]any{
			"action": "CreateSubmissionRequest", "clientSparkVersion": "4.3.0", "mainClass": "Main",
			"appResource": resource, "appArgs": plantedArguments,
			"sparkProperties": plantedProperties, "environmentVariables": plantedVariables,
		})
		require.NoError(t, err)
		var created struct{ SubmissionID string }
		require.NoError(t, json.Unmarshal([]byte(fetch(t, "POST", restURL+"create", plantedJWS(t), body, 200)),
			&created))
		drivers = append(drivers, created.SubmissionID)
	}
	return appID, drivers
}

// readTree returns the contents of the files that match a pattern, or lie below a directory that does.
func readTree(t *testing.T, pattern string, forbiddenMode fs.FileMode) map[string]string {
	t.Helper()
	roots, err := filepath.Glob(pattern)
	require.NoError(t, err)
	files := map[string]string{}
	for _, root := range roots {
		require.NoError(t, filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
			if err != nil {
				return err
			}
			if info.Mode()&forbiddenMode != 0 {
				t.Errorf("%s has mode %v", path, info.Mode())
			}
			if info.Mode().IsRegular() {
				var text []byte
				text, err = os.ReadFile(path)
				files[path] = string(text)
			}
			return err
		}))
	}
	return files
}

func mustLack(t *testing.T, texts map[string]string, markers ...string) {
	t.Helper()
	assert.NotEmpty(t, texts, "nothing to search")
	for name, text := range texts {
		for _, marker := range markers {
			if i := strings.Index(text, marker); i >= 0 {
				t.Errorf("%s contains %q", name, text[max(0, i-80):min(len(text), i+40)])
			}
		}
	}
}

// Secrets enter a secured master through every route. After a restart of the master the jobs get them, and they are
// nowhere else.
func TestSecretsReachOnlyTheJobs(t *testing.T) {
	t.Parallel()
	dir, ports := t.TempDir(), freePorts(t, 4)
	in := func(name string) string { return filepath.Join(dir, name) }
	syscall.ForkLock.RLock() // A concurrent fork would keep the script open for writing.
	writeFile(t, in("jdk/bin/java"), plantedJava)
	syscall.ForkLock.RUnlock()
	writeFile(t, in("out/job.jar"), "jar")
	require.NoError(t, os.WriteFile(in("token"), []byte(plantedToken), 0o600))
	require.NoError(t, os.WriteFile(in("spark.conf"),
		fmt.Appendf(nil, "spark.authenticate true\nspark.authenticate.secret %s\n"+
			"spark.master.rest.enabled true\nspark.master.rest.filters org.apache.spark.ui.JWSFilter\n%s %s\n"+
			"spark.hadoop.fs.azure.account.key.a %s7\n", plantedSecret, jwsKeyName, plantedKey, appMarker), 0o600))
	args := append(serverArgs(ports, in("data")), "--rest-port", ports[2], "--properties-file", in("spark.conf"),
		"--token-file", in("token"), "--log-level", "trace")
	masterURL, restURL := "http://127.0.0.1:"+ports[1], "http://127.0.0.1:"+ports[2]+"/v1/submissions/"
	first := startProcess(t, args...)
	waitLeader(t, ports[1])
	appID, drivers := submitPlanted(t, ports[0], restURL, "file:"+in("out/job.jar"))
	stored := map[string]string{"backup": fetch(t, "GET", masterURL+"/v1/snapshot", plantedToken, nil, 200)}
	first.terminate(t, syscall.SIGTERM)
	second := startProcess(t, args...)
	waitLeader(t, ports[1])

	_, workerLog := harness.NewLogger(t, "worker")
	worker := &process{log: workerLog, cmd: command(t, workerLog, "worker", "--host", "127.0.0.1", "--cores", "4",
		"--memory", "8g", "--webui-port", ports[3], "--work-dir", in("work"), "--properties-file", in("spark.conf"),
		"--log-level", "trace", "spark://127.0.0.1:"+ports[0])}
	worker.cmd.Env = append(worker.cmd.Env, "SPARK_HOME="+fakeSpark(t), "JAVA_HOME="+in("jdk"), "OUT="+in("out"),
		"SPARK_LOCAL_DIRS="+in("local"))
	require.NoError(t, worker.cmd.Start())
	eventually.True(t, "three processes and a failed driver", func() bool {
		return len(readTree(t, in("out/*.argv"), 0)) == 3 &&
			strings.Contains(fetch(t, "GET", restURL+"status/"+drivers[2], plantedJWS(t), nil, 200), "ERROR")
	})

	for _, env := range readTree(t, in("out/*.env"), 0) {
		mustContain(t, env, "_SPARK_AUTH_SECRET="+plantedSecret+"\n", "AZURE_STORAGE_KEY="+appMarker+"5\n")
	}
	escaped := strings.ReplaceAll(plantedSecret, `"`, `\"`)
	for _, file := range readTree(t, in("out/*.file"), 0) {
		mustContain(t, file, "-Dspark.my.copy="+escaped, "s3a.secret.key="+appMarker+"2", appMarker+"6")
		if strings.Contains(file, "DriverWrapper") {
			mustContain(t, file, "-Dspark.authenticate.secret="+escaped, plantedKey, "ui.keyStorePassword="+appMarker)
		}
	}

	shown := readTree(t, in("out/*.argv"), 0)
	for _, path := range []string{"/", "/json/", "/environment/", "/app/?appId=" + appID, "/metrics", "/v1/status",
		"/v1/apps", "/v1/app?id=" + appID, "/v1/drivers", "/v1/executors", "/v1/events", "/v1/debug/config",
		"/v1/debug/log"} {
		shown["master "+path] = fetch(t, "GET", masterURL+path, plantedToken, nil, 200)
	}
	for _, path := range []string{"/", "/json/", "/logPage/?logType=stderr&executorId=0&appId=" + appID,
		"/log/?logType=stderr&driverId=" + drivers[0], "/log/?logType=stderr&driverId=.raftmaster-worker"} {
		shown["worker "+path] = fetch(t, "GET", "http://127.0.0.1:"+ports[3]+path, "", nil, 200)
	}
	shown["REST status"] = fetch(t, "GET", restURL+"status/"+drivers[2], plantedJWS(t), nil, 200)
	worker.terminate(t, syscall.SIGTERM)
	second.terminate(t, syscall.SIGTERM)
	shown["logs"] = first.log.String() + second.log.String() + workerLog.String()
	mustLack(t, shown, clusterMarker, appMarker)
	mustLack(t, readTree(t, in("work"), 0o027), clusterMarker, appMarker)

	mustContain(t, stored["backup"], appMarker+"2") // The search would find a secret.
	mustLack(t, stored, clusterMarker)
	mustLack(t, readTree(t, in("data"), 0o077), clusterMarker)
}
