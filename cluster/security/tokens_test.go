package security

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/transport/web/webauth"
)

const (
	oneToken     = opsToken + "\n"
	operatorLine = "ops operate " + opsToken + "\n"
	readerLine   = "grafana read " + readToken + "\n"
)

func outsiderMayRead(cr *Credentials) bool {
	auth := webauth.New(cr.WebAuth(), hclog.NewNullLogger(), time.Now)
	return auth.MayRead(httptest.NewRequest(http.MethodGet, "/", nil))
}

func TestReloadNeverChangesWhoMayRead(t *testing.T) {
	for _, c := range []struct {
		setting, before, after string
		open, openAtNextStart  bool
	}{
		{"", operatorLine + readerLine, operatorLine, false, false},
		{"", operatorLine, operatorLine + readerLine, false, false},
		{"", oneToken, operatorLine + readerLine, true, false},
		{"", operatorLine + readerLine, oneToken, false, true},
		{config.ReadsClosed, operatorLine + readerLine, oneToken, false, false},
		{config.ReadsOpen, operatorLine, operatorLine + readerLine, true, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg := base()
			cfg.WebReads = c.setting
			cfg.AdminTokenFile = filepath.Join(t.TempDir(), "tokens")
			write(t, cfg.AdminTokenFile, []byte(c.before))
			running, log, _ := startCredentials(t, cfg, nil)
			write(t, cfg.AdminTokenFile, []byte(c.after))
			time.Sleep(time.Second)
			restarted, _, _ := startCredentials(t, cfg, nil)
			assert.Equal(t, c.open, outsiderMayRead(running), "%+v", c)
			assert.Equal(t, c.openAtNextStart, outsiderMayRead(restarted), "%+v", c)
			if c.open == c.openAtNextStart {
				assert.NotContains(t, log.String(), "--web-reads", "%+v", c)
			} else {
				assert.Contains(t, log.String(), "--web-reads", "%+v", c)
			}
		})
	}
}

// Neither a reload nor a start takes a file without tokens for the absence of protection.
func TestRemovingTokensOpensNothing(t *testing.T) {
	const deleted = "the file is deleted"
	for _, worker := range []bool{false, true} {
		for _, left := range []string{"", "\n", "# none\n", readerLine, operatorLine, deleted} {
			cfg := base()
			cfg.AdminTokenFile = filepath.Join(t.TempDir(), "tokens")
			write(t, cfg.AdminTokenFile, []byte(operatorLine+readerLine))
			opts := Options{Log: hclog.NewNullLogger()}
			running, err := newCredentials(cfg, opts, worker)
			require.NoError(t, err)
			write(t, cfg.AdminTokenFile, []byte(left))
			if left == deleted {
				require.NoError(t, os.Remove(cfg.AdminTokenFile))
			}
			running.reload()
			running.reload() // a change must be seen twice
			restarted, err := newCredentials(cfg, opts, worker)
			assert.False(t, outsiderMayRead(running), "worker %t: reading is open with %q", worker, left)
			if err == nil {
				assert.False(t, outsiderMayRead(restarted),
					"worker %t: reading is open after a restart with %q", worker, left)
			}
		}
	}
}
