package master

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/raftstore"
	"raftmaster/cluster/security"
)

const (
	pageTimeout = 5 * time.Second
	// pageStartBytes covers the first field of a master's /json/, which is its URL (deploy/JsonProtocol.scala).
	pageStartBytes = 4 << 10
)

// Check returns the error with which Start would fail on the credentials, the ports or the data directory. It logs the
// warnings of a start, contacts no other master and leaves nothing behind. The master that is to be replaced may still
// be running.
func Check(ctx context.Context, cfg config.Config, log hclog.Logger) error {
	for _, w := range cfg.Warnings {
		log.Warn(w)
	}
	if err := checkPorts(ctx, cfg, log); err != nil {
		return err
	}
	if err := checkOtherDataDirs(cfg, log); err != nil {
		return err
	}
	if cfg.Ephemeral {
		return nil
	}
	used, err := raftstore.Check(cfg.DataDir)
	if used {
		log.Warn("data directory is not empty; keep it (only raftctl migrate needs a new one)", "data_dir", cfg.DataDir)
	}
	return explainDataDir(cfg, err)
}

// checkPorts binds the ports and releases them. If the cluster port is in use, a master is taken to run here and to
// hold the others too, so only the hosts are checked.
func checkPorts(ctx context.Context, cfg config.Config, log hclog.Logger) error {
	ln, err := listenCluster(ctx, cfg, log)
	if errors.Is(err, syscall.EADDRINUSE) {
		if cfg.KeepsPorts() && otherProgramServes(ctx, cfg.WebUIHost, cfg.WebUIPort) {
			return explainFixedPort(cfg, fmt.Errorf("port %d serves something that is not a master's web UI: %w",
				cfg.WebUIPort, syscall.EADDRINUSE))
		}
		log.Warn("cluster port is in use; the process that has it must free the web UI and REST ports too",
			"port", cfg.Port, "webui_port", cfg.WebUIPort, "rest_port", cfg.RESTPort)
		cfg = withAnyPorts(cfg)
		ln, err = listenCluster(ctx, cfg, log)
	}
	if err != nil {
		return err
	}
	if err := ln.Close(); err != nil {
		return err
	}
	creds, err := security.New(cfg, security.Options{Log: hclog.NewNullLogger()})
	if err != nil {
		return err
	}
	ports, err := listen(ctx, cfg, creds, hclog.NewNullLogger())
	if err != nil {
		return err
	}
	return ports.close()
}

// otherProgramServes reports whether a port of this machine certainly belongs to a web server other than a master's.
// Spark's master then runs on a higher port. A redirect, a refusal or no response proves nothing.
func otherProgramServes(ctx context.Context, host string, port int) bool {
	url := "http://" + config.Address{Host: host, Port: port}.String() + "/json/"
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return false
	}
	client := http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true}, // without a proxy
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Timeout:       pageTimeout,
	}
	resp, err := client.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return resp.StatusCode == http.StatusNotFound
	}
	start, err := io.ReadAll(io.LimitReader(resp.Body, pageStartBytes))
	return err == nil && !bytes.Contains(start, []byte(`"spark://`))
}

func withAnyPorts(cfg config.Config) config.Config {
	cfg.Port = 0
	cfg.WebUIPort = 0
	cfg.Security.WebSSL.Port = 0
	cfg.RESTPort = 0
	return cfg
}
