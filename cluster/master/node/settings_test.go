package node

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/testing/eventually"
)

func TestDifferingSettingRaisesAlarm(t *testing.T) {
	t.Parallel()
	usual := func(cfg *Config) {
		cfg.Settings = map[string]string{"limit": "2", "equal": "x"}
		cfg.SecuritySettings = map[string]string{"key": "hush1"}
	}
	c := startAll(t, 3, usual)
	odd := c.members[2]
	odd.kill()
	odd.edit = func(cfg *Config) {
		cfg.Settings = map[string]string{"limit": "none", "equal": "x", "newer": "y"}
		cfg.SecuritySettings = map[string]string{"key": "hush2"}
	}
	odd.start()
	want := "limit differs between the masters: 2 on " + c.list[0] + " and " + c.list[1] + ", none on " + odd.addr +
		"; the result depends on which master leads or is asked"
	for _, m := range c.members {
		eventually.True(t, "the alarm at "+m.addr, func() bool { return m.alarmed(AlarmSettingsDiffer, want) })
		eventually.True(t, "the security alarm at "+m.addr, func() bool {
			return m.alarmed(AlarmSecurityDiffers, "key has one value on") && m.logged("different security settings")
		})
		shown := fmt.Sprintf("%+v %s", m.node.Status(), m.logs.String())
		assert.NotContains(t, shown, "hush", "%s reveals a security setting", m.addr)
		assert.NotContains(t, shown, m.node.settings.hash, "%s reveals a security setting", m.addr)
		for _, name := range []string{"equal", "newer"} {
			assert.False(t, m.alarmed(AlarmSettingsDiffer, name),
				"%s has an alarm about %q: %v", m.addr, name, m.node.Status().Alarms)
		}
	}
	odd.kill()
	odd.edit = usual
	odd.start()
	eventually.True(t, "watch connections", c.connected)
	for _, m := range c.members {
		eventually.True(t, "no alarm at "+m.addr, func() bool {
			return !m.alarmed(AlarmSettingsDiffer) && !m.alarmed(AlarmSecurityDiffers)
		})
	}
}
