package launcher_test

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/worker/launcher"
	"raftmaster/transport/spark/sparkmsg"
)

func scriptFile(t *testing.T, body string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "discover.sh")
	require.NoError(t, os.WriteFile(path, []byte("#!/bin/sh\n"+body+"\n"), 0o755))
	return path
}

func TestResourceDiscovery(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	file := filepath.Join(dir, "resources.json")
	text := `[{"id":{"componentName":"spark.worker","resourceName":"gpu"},"addresses":["0","1"]},
		{"id":{"componentName":"spark.driver","resourceName":"gpu"},"addresses":["9"]},
		{"id":{"componentName":"spark.worker","resourceName":"extra"},"addresses":["e"]}]`
	require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
	script := scriptFile(t,
		`echo noise >&2; echo '{"name":"fpga","addresses":["a","b","a","'"$WHERE"'","'"$(pwd)"'"]}'`)
	got, err := launcher.Resources(context.Background(),
		launcher.ResourceRequest{File: file, Env: []string{"WHERE=here", "PATH=/usr/bin:/bin"},
			Wanted: []config.WorkerResource{{Name: "gpu", Amount: 2, Script: "/never/run"},
				{Name: "fpga", Amount: 1, Script: script}, {Name: "none", Amount: 0}}})
	want := []sparkmsg.ResourceInformation{{Name: "extra", Addresses: []string{"e"}},
		{Name: "fpga", Addresses: []string{"a", "b", "here", dir}},
		{Name: "gpu", Addresses: []string{"0", "1"}}}
	require.NoError(t, err)
	assert.Equal(t, want, got)
	got, err = launcher.Resources(context.Background(), launcher.ResourceRequest{})
	require.NoError(t, err)
	assert.Empty(t, got, "empty request")
}

// The JVM runs a script without #! with /bin/sh, and finds a relative one in its working directory.
func TestDiscoveryScriptWithoutInterpreterLine(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("gpus", []byte(`echo '{"name":"gpu","addresses":["0"]}'`), 0o755))
	got, err := launcher.Resources(t.Context(),
		launcher.ResourceRequest{Wanted: []config.WorkerResource{{Name: "gpu", Amount: 1, Script: "gpus"}}})
	require.NoError(t, err)
	assert.Len(t, got, 1)
}

// Errors name the setting and the script.
func TestResourceErrors(t *testing.T) {
	wanted := func(script string) launcher.ResourceRequest {
		return launcher.ResourceRequest{
			Env: []string{"PATH=/usr/bin:/bin"}, Timeout: 20 * time.Second,
			Wanted: []config.WorkerResource{{Name: "gpu", Amount: 2, Script: script}},
		}
	}
	plain := filepath.Join(t.TempDir(), "plain")
	require.NoError(t, os.WriteFile(plain, nil, 0o644))
	const key = "spark.worker.resource.gpu.discoveryScript: "
	for body, want := range map[string]string{
		`echo '{"name":"gpu","addresses":["0"]}'`: "spark.worker.resource.gpu.amount is 2, but SCRIPT " +
			"lists only 1",
		`echo '{"name":"gpu","addresses":["0","0"]}'`:  "lists only 1 distinct",
		`echo '{"name":"fpga","addresses":["0","1"]}'`: key + `SCRIPT reported resource "fpga", expected "gpu"`,
		`echo '{"name":"gpu"'`:                         key + "SCRIPT printed",
		`echo hello`:                                   `printed "hello\n", expected`,
		`echo no driver >&2; exit 4`:                   key + "SCRIPT: exit status 4; stderr: no driver",
		`kill -9 $$`:                                   "signal: killed",
		`yes`:                                          "output exceeds 1048576 bytes",

		`printf '{"name":"gpu","addresses":["x"'; seq -f ',"%.0f"' 20000; echo ]}`: "has more than 10000 addresses",
	} {
		script := scriptFile(t, body)
		_, err := launcher.Resources(context.Background(), wanted(script))
		assert.ErrorContains(t, err, strings.ReplaceAll(want, "SCRIPT", script), body)
	}
	slow := wanted(scriptFile(t, "sleep 600 & wait"))
	slow.Timeout = 50 * time.Millisecond
	_, err := launcher.Resources(context.Background(), slow)
	assert.ErrorContains(t, err, "timed out after 50ms")
	for script, want := range map[string]string{
		"": "not set", "/no/script": "no such file", plain: "not an executable",
	} {
		_, err := launcher.Resources(context.Background(), wanted(script))
		assert.ErrorContains(t, err, key, "%q", script)
		assert.ErrorContains(t, err, want, "%q", script)
	}
	const gpu = `{"id":{"componentName":"spark.worker","resourceName":"gpu"},"addresses":["0"]}`
	for text, want := range map[string]string{
		"{}":                        "expected [",
		"[":                         "expected [",
		"[" + gpu + "," + gpu + "]": `lists resource "gpu" twice`,
		"[" + gpu + "]":             "spark.worker.resource.gpu.amount is 2, but " + plain,

		`[{"id":{"componentName":"spark.worker"},"addresses":[]}]`: "entry 1 has no resourceName",
	} {
		require.NoError(t, os.WriteFile(plain, []byte(text), 0o644))
		r := wanted("/no/script")
		r.File = plain
		_, err := launcher.Resources(context.Background(), r)
		assert.ErrorContains(t, err, want, "%q", text)
	}
	_, err = launcher.Resources(context.Background(), launcher.ResourceRequest{File: "/no/file"})
	assert.ErrorContains(t, err, "spark.worker.resourcesFile: open /no/file")
}

func TestWriteResourcesFile(t *testing.T) {
	dir := t.TempDir()
	resources := []sparkmsg.ResourceInformation{{Name: "gpu", Addresses: []string{"0", `"1`}}, {Name: "fpga"}}
	path, err := launcher.WriteResourcesFile(dir, launcher.ComponentExecutor, resources)
	require.NoError(t, err)
	text, err := os.ReadFile(path)
	const want = `[{"id":{"componentName":"spark.executor","resourceName":"fpga"},"addresses":[]},` +
		`{"id":{"componentName":"spark.executor","resourceName":"gpu"},"addresses":["0","\"1"]}]`
	require.NoError(t, err)
	assert.Equal(t, want+"\n", string(text))
	assert.Regexp(t, "^"+regexp.QuoteMeta(dir)+`/resource-executor-[^/]*\.json$`, path)
	path, err = launcher.WriteResourcesFile(dir, launcher.ComponentDriver, resources)
	require.NoError(t, err)
	assert.Regexp(t, "^"+regexp.QuoteMeta(dir)+"/resource-driver-", path)
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	assert.Len(t, entries, 2)
	path, err = launcher.WriteResourcesFile("/no/dir", launcher.ComponentDriver, nil)
	assert.Empty(t, path, "no resources")
	assert.NoError(t, err)
	_, err = launcher.WriteResourcesFile("/no/dir", launcher.ComponentDriver, resources)
	assert.ErrorIs(t, err, os.ErrNotExist)
}
