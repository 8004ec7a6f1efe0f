package config

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// An unset shell variable in a flag must not start a single-master cluster.
func TestEmptyFlags(t *testing.T) {
	for _, name := range []string{
		"cluster", "host", "advertise-host", "properties-file", "data-dir", "log-level", "token-file",
	} {
		for _, value := range []string{"", "  "} {
			host, dir := "box", t.TempDir()
			f := Flags{"host": host, "data-dir": dir}
			f[name] = value
			_, err := Load(Source{Flags: f, LookupEnv: func(string) (string, bool) { return "", false }})
			var empty *EmptyFlagError
			require.ErrorAs(t, err, &empty, "--%s %q", name, value)
			assert.Equal(t, name, empty.Flag, "--%s %q", name, value)
			assert.ErrorContains(t, err, "--"+name+" is empty", "--%s %q", name, value)
		}
	}
}

func TestMisspelledAndMalformedFlagsAreRejected(t *testing.T) {
	for name, want := range map[string]string{"prot": "unknown flag --prot", "port": "--port: "} {
		_, err := (world{flags: Flags{name: "x"}}).load()
		assert.ErrorContains(t, err, want, "--%s", name)
	}
}

func TestListErrorsNameTheEntry(t *testing.T) {
	for list, want := range map[string]string{
		"spark://a:1,b:2,c":     `entry "c" (number 3): must be host:port`,
		"spark://a:1,,c:3":      `entry "" (number 2): must be host:port`,
		"spark://a:1,b:99999":   `entry "b:99999" (number 2): the port`,
		"http://a:8080":         `entry "http://a:8080" (number 1): the scheme must be spark://`,
		"spark://a:1,b@x:2,c:3": `entry "b@x:2" (number 2): the host`,
	} {
		_, err := ParseCluster(list)
		assert.ErrorContains(t, err, want, list)
	}
	load := func(list, host string, port int) error {
		dir := t.TempDir()
		_, err := Load(Source{Flags: Flags{"cluster": list, "host": host, "port": strconv.Itoa(port), "data-dir": dir},
			LookupEnv: func(string) (string, bool) {
				return "", false
			}})
		return err
	}
	assert.ErrorContains(t, load("a:7178,b:7077,c:7077", "a", 7077), "did you mean a:7178?")
	err := load("a:7077,0.0.0.0:7077", "a", 7077)
	require.ErrorContains(t, err, "0.0.0.0:7077 in cluster list")
	assert.NotContains(t, err.Error(), "--advertise-host")
}

func TestCheckTokenFile(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	for path, want := range map[string]string{
		"":                                       "",
		write("good", longToken+"\n"):            "",
		write("dos", longToken+"\r\n# more\r\n"): "",
		write("longest", strings.Repeat("01234567", 512)): "",

		write("empty", ""):               "first line is empty",
		write("blank", " \r\nsecret\n"):  "first line is empty",
		filepath.Join(dir, "none"):       "no such file",
		dir:                              "is a directory",
		"/dev/zero":                      "/dev/zero: the first line contains control characters",
		write("control", "sec\x01ret\n"): "contains control characters",
		write("long", strings.Repeat("x", 4097)+"\n"): "longer than 4096 bytes",
	} {
		err := Config{AdminTokenFile: path}.CheckTokenFile()
		if want == "" {
			assert.NoError(t, err, path)
		} else {
			assert.ErrorContains(t, err, want, path)
		}
	}
}

func TestReadTokenFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(path, []byte(" secret \r\nmore\n"), 0o600))
	token, err := ReadTokenFile(path)
	require.NoError(t, err)
	assert.Equal(t, "secret", token)
}
