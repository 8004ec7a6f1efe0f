package config

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOwnerOfDirectoryWithAnEarlierAddress(t *testing.T) {
	const (
		home    = "/home/spark/.local/state/raftmaster"
		own     = "203.0.113.1"
		local   = "127.0.0.1"
		foreign = "203.0.113.2"
	)
	for name, c := range map[string]struct {
		root, bind string
		last       Address
		want       Owner
	}{
		"wildcard covers the address": {home, "0.0.0.0", Address{Host: local, Port: 7077}, ThisMasterIfStopped},
		"wildcard on another port":    {home, "0.0.0.0", Address{Host: local, Port: 7078}, UnknownMaster},
		"home may be shared":          {home, "0.0.0.0", Address{Host: foreign, Port: 7077}, UnknownMaster},
		"machine has a new address":   {systemRoot, own, Address{Host: foreign, Port: 7077}, ThisMasterIfStopped},
		"machine has two addresses":   {systemRoot, own, Address{Host: local, Port: 7077}, UnknownMaster},
	} {
		t.Run(name, func(t *testing.T) {
			var cfg Config
			cfg.Host = c.bind
			cfg.AdvertiseHost = own
			cfg.Port = 7077
			cfg.DataDir = filepath.Join(c.root, own+"-7077")
			dir := filepath.Join(c.root, fmt.Sprintf("%s-%d", c.last.Host, c.last.Port))
			require.Equal(t, c.want, cfg.OwnerOf(dir, c.last))
		})
	}
}
