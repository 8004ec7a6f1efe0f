package workloads

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/client/submit"
	"raftmaster/transport/spark/sparkauth"
)

func TestAdviceWhenOnlyTheLeaderHasOtherSecuritySettings(t *testing.T) {
	got := gatewayError(&submit.NoLeaderError{Answers: []submit.Answer{
		{Master: "a:1", Cause: errors.New("standby")},
		{Master: "b:1", Cause: &submit.GatewayError{Master: "b:1", Cause: sparkauth.ErrSecretRequired}},
	}}).Error()
	assert.Contains(t, got, "next: compare the security settings of b:1")
	assert.NotContains(t, got, "b:1: b:1")
}
