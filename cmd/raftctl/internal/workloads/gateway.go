package workloads

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"raftmaster/cluster/client/submit"
	"raftmaster/cluster/config"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/web/webauth"
)

const (
	// gatewayAdmin selects the admin API instead of a submission gateway.
	gatewayAdmin submit.Gateway = "admin"
	// anyRelease is the Spark version used for queries to raftmaster, which accepts all of them.
	anyRelease = "4.3.0"
)

// gateway holds the flags that select how to reach the masters for a driver command.
type gateway struct {
	env           *ctl.Env
	kind          submit.Gateway
	masters       string
	sparkVersion  string
	leaderTimeout time.Duration
	restTokenFile string

	// connect sets the following fields, and normalizes masters.
	hostPorts []string
	webURLs   []string   // web UIs known to belong to these masters
	spark     *ctl.Spark // for RPC; submit sets it earlier
}

func (g *gateway) addFlags(cmd *cobra.Command, defaultKind submit.Gateway) {
	usage := "API to use: admin, rest or rpc"
	if defaultKind == "" {
		usage = "API to use: rest or rpc (default: rest if --masters is an HTTP URL, else rpc)"
	}
	fs := cmd.Flags()
	fs.StringVar((*string)(&g.kind), "gateway", string(defaultKind), usage)
	fs.StringVar(&g.masters, "masters", "",
		"spark://HOST:7077,... for rpc or http://HOST:6066,... for rest (default: discovered through --endpoints)")
	fs.StringVar(&g.sparkVersion, "spark-version", "",
		"Spark version to act as, such as 4.3.0 (default: that of the workers)")
	fs.DurationVar(&g.leaderTimeout, "leader-timeout", 10*time.Second, "how long to search for the leader")
	fs.StringVar(&g.restTokenFile, "rest-token-file", "",
		"file containing the JWS for the REST gateway (env RAFTCTL_REST_TOKEN; default: the token, if it is a JWS)")
}

// restToken returns the JWS for the REST gateway, or "". An admin token is never sent there.
func (g *gateway) restToken() (string, error) {
	if g.restTokenFile != "" {
		return config.ReadTokenFile(g.restTokenFile)
	}
	if token := strings.TrimSpace(g.env.Getenv("RAFTCTL_REST_TOKEN")); token != "" {
		return token, nil
	}
	if token := g.env.Client.Token; webauth.LooksLikeJWS(token) {
		return token, nil
	}
	return "", nil
}

// validate checks the flags and fills in the default gateway.
func (g *gateway) validate() error {
	if g.kind == "" {
		g.kind = submit.GatewayRPC
		if strings.HasPrefix(g.masters, "http://") || strings.HasPrefix(g.masters, "https://") {
			g.kind = submit.GatewayREST
		}
	}
	switch {
	case g.kind != gatewayAdmin && g.kind != submit.GatewayREST && g.kind != submit.GatewayRPC:
		return ctl.ExitUsage.Errorf("unknown --gateway %q", g.kind)
	case g.kind == gatewayAdmin && g.masters+g.sparkVersion != "":
		return ctl.ExitUsage.Errorf("--masters and --spark-version require --gateway rest or rpc; the admin API " +
			"uses --endpoints")
	case g.leaderTimeout <= 0:
		return ctl.ExitUsage.Errorf("--leader-timeout must be positive")
	}
	return nil
}

// loadSpark reads Spark's security settings. Over REST, only a submitted driver needs them.
func (g *gateway) loadSpark(conf map[string]string) (err error) {
	g.spark = new(ctl.Spark)
	if g.kind == submit.GatewayRPC {
		*g.spark, err = g.env.Spark(conf)
	} else if conf != nil {
		g.spark.Client, err = g.env.SparkSettings(conf)
	}
	return err
}

// connect returns a client for the REST or RPC gateway, which the caller must close. Submitting requires the workers'
// exact Spark version; other requests do not.
func (g *gateway) connect(ctx context.Context, submitting bool) (_ submit.Client, err error) {
	if g.spark == nil {
		if err := g.loadSpark(nil); err != nil {
			return nil, err
		}
	}
	// The default endpoint may belong to another cluster than --masters.
	if g.masters == "" || g.env.EndpointsGiven {
		g.webURLs = g.env.Client.Endpoints
	}
	if g.masters == "" {
		g.masters, err = g.discover(ctx)
		if err != nil {
			return nil, err
		}
	}
	cfg := submit.Config{
		SparkVersion:  g.sparkVersion,
		AskTimeout:    g.env.Timeout,
		LeaderTimeout: g.leaderTimeout,
		Auth:          g.spark.Auth,
		TLS:           g.env.Transport.TLSClientConfig,
	}
	cfg.Scheme, cfg.Masters, err = submit.ParseMasters(g.kind, g.masters)
	if err != nil {
		return nil, gatewayError(err)
	}
	g.hostPorts = cfg.Masters
	g.masters = submit.FormatMasters(g.kind, cfg.Scheme, cfg.Masters)
	if cfg.SparkVersion == "" && (g.kind == submit.GatewayRPC || submitting) {
		cfg.SparkVersion, err = g.findRelease(ctx, cfg.Scheme, submitting)
		if err != nil {
			return nil, err
		}
	}
	open := submit.NewRPC
	if g.kind == submit.GatewayREST {
		open = submit.NewREST
		cfg.Token, err = g.restToken()
		if err != nil {
			return nil, ctl.ExitUsage.Wrap(err)
		}
	}
	c, err := open(cfg)
	return c, gatewayError(err)
}

// findRelease returns the Spark version to act as. For REST it may be empty, because the server reports its own.
func (g *gateway) findRelease(ctx context.Context, scheme string, submitting bool) (string, error) {
	src := submit.Sources{
		Web:       g.webURLs,
		Timeout:   g.env.Timeout,
		Scheme:    scheme,
		Transport: g.env.Client,
		Auth:      g.spark.Auth,
	}
	if g.kind == submit.GatewayRPC {
		src.RPC = g.hostPorts
	} else {
		src.REST = g.hostPorts
	}
	found, err := submit.FindRelease(ctx, src)
	unknown, ok := errors.AsType[*submit.ReleaseError](err)
	switch {
	case !ok:
		return found.Version, gatewayError(err)
	case !submitting && unknown.AcceptsAny:
		return anyRelease, nil
	case g.kind == submit.GatewayREST && len(unknown.Found) == 0:
		return "", nil
	}
	hint := "pass --spark-version"
	if g.webURLs == nil {
		hint += ", or the masters' web UIs in --endpoints"
	}
	return "", ctl.WithHint(ctl.ExitUsage.Wrap(err), hint)
}

// discover finds the gateway's addresses through the endpoints, which may belong to raftmaster or to Spark's own
// masters.
func (g *gateway) discover(ctx context.Context) (string, error) {
	s, err := g.env.Status(ctx)
	if err != nil {
		if g.kind == submit.GatewayRPC {
			if urls := g.sparkMasterURLs(ctx); urls != "" {
				return urls, nil
			}
		}
		return "", ctl.ExitUsage.Errorf("find the %s gateway: %w; or pass --masters", g.kind, err)
	}
	st := s.Best().Value
	if g.kind == submit.GatewayRPC {
		return st.ClusterURL, nil
	}
	return restURLs(st)
}

// sparkMasterURLs returns the comma-separated URLs of Spark's own masters at the endpoints, or "".
func (g *gateway) sparkMasterURLs(ctx context.Context) string {
	var urls []string
	for _, r := range adminapi.GetAll[adminapi.SparkState](ctx, g.env.Client, "/json/") {
		urls = append(urls, r.Value.URL)
	}
	return strings.Join(ctl.Distinct(urls), ",")
}

// restURLs returns the comma-separated URLs of the REST gateways that a master knows.
func restURLs(st adminapi.Status) (string, error) {
	var urls []string
	for _, p := range st.Quorum.Peers {
		urls = append(urls, p.RESTURL)
	}
	urls = ctl.Distinct(urls)
	if len(urls) > 0 {
		return strings.Join(urls, ","), nil
	}
	if st.RESTURL != "" {
		return st.RESTURL, nil
	}
	return "", errors.New("no master has the REST gateway enabled\n" +
		"next: use --gateway rpc, or set spark.master.rest.enabled=true")
}

// gatewayError adds an exit code and advice to an error of package submit. It returns nil for nil.
func gatewayError(err error) error {
	if hint := ctl.SparkHint(err); hint != "" {
		return ctl.WithHint(err, hint)
	}
	if errors.Is(err, submit.ErrJWSRequired) {
		return ctl.WithHint(err, "pass a JWS that is signed with the masters' key in --rest-token-file")
	}
	if _, ok := errors.AsType[*submit.UnknownError](err); ok {
		return ctl.ExitTimeout.Errorf("%w\n"+
			"next: check raftctl drivers or the master's web UI before submitting again", err)
	}
	if _, ok := errors.AsType[*submit.InvalidError](err); ok {
		return ctl.ExitUsage.Wrap(err)
	}
	if e, ok := errors.AsType[*submit.NoLeaderError](err); ok {
		for _, a := range e.Answers {
			if hint := ctl.TLSHint(a.Cause); hint != "" {
				return ctl.WithHint(err, hint)
			}
			if sparkauth.IsMismatch(a.Cause) || errors.Is(a.Cause, sparkauth.ErrHungUp) {
				return ctl.ExitNoLeader.Errorf("%w\nnext: compare the security settings of %s with those in "+
					"--properties-file; raftctl status reports differences between the masters", err, a.Master)
			}
		}
		return ctl.ExitNoLeader.Errorf("%w\n"+
			"next: check that the masters are running and that --masters lists all of them", err)
	}
	if _, ok := errors.AsType[*submit.GatewayError](err); ok {
		if hint := ctl.TLSHint(err); hint != "" {
			return ctl.WithHint(err, hint)
		}
		return ctl.WithHint(err, "check --masters, --gateway (rest: port 6066, rpc: port 7077) and --spark-version")
	}
	if errors.Is(err, submit.ErrUnsupported) {
		return ctl.WithHint(err, "kill the drivers one by one")
	}
	return err
}

func unknownDriver(id string) error {
	return ctl.ExitError.Errorf("driver %s not found\nnext: list the IDs with raftctl drivers", id)
}
