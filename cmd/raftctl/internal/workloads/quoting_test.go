package workloads

import (
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/cluster/client/submit"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

func TestAdviceQuotesArguments(t *testing.T) {
	const id = "a$(id)"
	details := func(active bool) string {
		var v adminapi.AppResponse
		v.App = adminapi.App{ID: id, Active: active}
		return ctl.Render(func(table *ctl.Table) { appDetails(table, v) })
	}
	for want, text := range map[string]string{
		"logs 'a$(id)', or raftctl why-waiting 'a$(id)'": details(true),
		"events --subject 'a$(id)'":                      details(false),
		"driver-status 'a$(id)' --wait":                  (&gateway{kind: gatewayAdmin}).waitCommand(id),
		"--masters '[::1]:6066' 'a$(id)'":                (&gateway{masters: "[::1]:6066"}).waitCommand(id),
		"with raftctl logs 'a$(id)'":                     finalStateHint(submit.Status{ID: id}),
	} {
		t.Run(want, func(t *testing.T) { require.Contains(t, text, want) })
	}
}
