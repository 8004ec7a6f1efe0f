package testpeer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"raftmaster/cluster/client/synthetic"
	"raftmaster/cluster/testing/sparkclient"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// SubmitConfig describes a submission client.
type SubmitConfig struct{ Common }

// SubmitClient is Spark's submission client. Its calls return the leader's response, or an error that wraps
// sparkclient.ErrNoLeader.
type SubmitClient struct {
	peer
	cfg SubmitConfig
}

// NewSubmitClient starts a client, which listens as Spark's does. The caller must Close it.
func NewSubmitClient(cfg SubmitConfig) (*SubmitClient, error) {
	c := &SubmitClient{cfg: cfg}
	if err := c.listen(cfg.Common, sparkclient.Endpoint, clientReceiver{}); err != nil {
		return nil, err
	}
	c.serve()
	return c, nil
}

// DriverJob returns a driver description like the one that deploy.Client builds.
func DriverJob(
	mainClass string, cores, memoryMB int32, supervise bool, masters ...sparkmsg.Address,
) *sparkmsg.DriverDescription {
	hostPorts := make([]string, len(masters))
	for i, m := range masters {
		hostPorts[i] = m.String()
	}
	return &sparkmsg.DriverDescription{
		JarURL: "file:/jobs/job.jar", Mem: memoryMB, Cores: cores, Supervise: supervise,
		Command: sparkmsg.Command{
			MainClass:   "org.apache.spark.deploy.worker.DriverWrapper",
			Arguments:   []string{"{{WORKER_URL}}", "{{USER_JAR}}", mainClass},
			Environment: []sparkmsg.EnvVar{{Name: "SPARK_USER", Value: "spark"}},
			JavaOpts: []string{
				"-Dspark.master=spark://" + strings.Join(hostPorts, ","), "-Dspark.submit.deployMode=cluster",
			},
		},
	}
}

// Submit submits a driver. It binds an unbound description to the client's wire version.
func (c *SubmitClient) Submit(
	ctx context.Context, desc *sparkmsg.DriverDescription,
) (*sparkmsg.SubmitDriverResponse, error) {
	if desc.Graph == nil {
		if err := desc.Bind(c.cfg.version()); err != nil {
			return nil, fmt.Errorf("encode driver description: %w", err)
		}
	}
	return ask[*sparkmsg.SubmitDriverResponse](ctx, c, &sparkmsg.RequestSubmitDriver{DriverDescription: desc})
}

// Kill asks the leader to kill a driver.
func (c *SubmitClient) Kill(ctx context.Context, id string) (*sparkmsg.KillDriverResponse, error) {
	return ask[*sparkmsg.KillDriverResponse](ctx, c, &sparkmsg.RequestKillDriver{DriverID: id})
}

// Status returns the status of a driver.
func (c *SubmitClient) Status(ctx context.Context, id string) (*sparkmsg.DriverStatusResponse, error) {
	return ask[*sparkmsg.DriverStatusResponse](ctx, c, &sparkmsg.RequestDriverStatus{DriverID: id})
}

// WaitDriver polls the status of a driver until accept returns true, and returns the last status.
func (c *SubmitClient) WaitDriver(
	ctx context.Context, id string, accept func(*sparkmsg.DriverStatusResponse) bool,
) (*sparkmsg.DriverStatusResponse, error) {
	for {
		status, err := c.Status(ctx, id)
		if err == nil && accept(status) {
			return status, nil
		}
		select {
		case <-ctx.Done():
			return status, errors.Join(ctx.Err(), err)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func ask[M sparkmsg.Message](ctx context.Context, c *SubmitClient, msg sparkmsg.Message) (M, error) {
	response, err := await(&c.peer, ctx.Done(), func(done func(sparkmsg.Message, error)) {
		sparkclient.AskMasters(env{&c.peer}, c.cfg.Masters, msg, done)
	})
	typed, ok := response.(M)
	if err == nil && !ok {
		err = fmt.Errorf("response to %s is %T: %w", msg.MessageName(), response, synthetic.ErrUnexpected)
	}
	return typed, err
}

// clientReceiver ignores all input: a submission client receives only responses.
type clientReceiver struct{}

func (clientReceiver) Receive(synthetic.Conn, sparkrpc.Inbound) {}
func (clientReceiver) Disconnected(sparkmsg.Address)            {}
