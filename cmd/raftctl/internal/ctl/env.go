package ctl

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"raftmaster/cluster/config"
	"raftmaster/cmd/internal/cli"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/resolve"
)

const (
	defaultEndpoint  = "127.0.0.1:8080"
	systemConfigFile = "/etc/raftmaster/raftctl/config"
)

// Terminal holds the standard streams and the environment of the process.
type Terminal struct {
	In       io.Reader
	Out, Err io.Writer
	// InTTY, OutTTY and ErrTTY report which streams are terminals.
	InTTY, OutTTY, ErrTTY bool
	// Width is the number of columns of standard output, or 0 if it is not a terminal.
	Width  int
	Getenv func(string) string
	// ConfigFiles are the default locations of the configuration file, in order of preference.
	ConfigFiles []string
	// Resolver looks up the names of workers and masters. Nil means that none is looked up.
	Resolver *resolve.Resolver
}

// SystemTerminal returns the Terminal of this process.
func SystemTerminal() Terminal {
	tty := func(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }
	width, _, _ := term.GetSize(int(os.Stdout.Fd())) // it fails, with 0, unless the output is a terminal
	return Terminal{
		Resolver:    resolve.Default,
		In:          os.Stdin,
		Out:         os.Stdout,
		Err:         os.Stderr,
		InTTY:       tty(os.Stdin),
		OutTTY:      tty(os.Stdout),
		ErrTTY:      tty(os.Stderr),
		Width:       width,
		Getenv:      os.Getenv,
		ConfigFiles: defaultConfigFiles(),
	}
}

func defaultConfigFiles() []string {
	configHome := os.Getenv("XDG_CONFIG_HOME")
	if configHome == "" {
		configHome = Terminal{Getenv: os.Getenv}.HomeDir() + "/.config"
	}
	own := filepath.Join(configHome, "raftctl", "config")
	if runtime.GOOS == "windows" { // any user could create \etc there
		return []string{own}
	}
	return []string{own, systemConfigFile}
}

// HomeDir is like os.UserHomeDir, but returns "" if the directory is unknown.
func (t Terminal) HomeDir() string {
	if runtime.GOOS == "windows" {
		return t.Getenv("USERPROFILE")
	}
	return t.Getenv("HOME")
}

// CanRedraw reports whether standard output understands cursor control sequences.
func (t Terminal) CanRedraw() bool {
	// The classic console of Windows prints them as text. Windows Terminal sets WT_SESSION.
	isClassicConsole := runtime.GOOS == "windows" && t.Getenv("TERM") == "" && t.Getenv("WT_SESSION") == ""
	return t.OutTTY && t.Getenv("TERM") != "dumb" && !isClassicConsole
}

// Env is the context in which a command runs.
type Env struct {
	Terminal
	Build cli.Build
	// Output and Timeout are the values of -o and --timeout.
	Output  string
	Timeout time.Duration

	// Prepare sets the following fields.
	Client    *adminapi.Client
	Transport *http.Transport
	// EndpointsGiven is false if the default endpoint is in use.
	EndpointsGiven bool

	endpoints, tokenFile       string
	configFile, propertiesFile string
	tls                        tlsFlags
	discovered                 []string            // endpoints of members found by MemberStatus
	indirect                   []string            // endpoints of the latest status query that may be load balancers
	probed                     map[string][]string // results of responders, by endpoint
	wroteOutput                bool
}

// AddGlobalFlags adds the flags that every command accepts.
func (e *Env) AddGlobalFlags(root *cobra.Command) {
	fs := root.PersistentFlags()
	fs.StringVar(&e.configFile, "config", "",
		"configuration file (default ~/.config/raftctl/config, or else "+systemConfigFile+")")
	fs.StringVar(&e.endpoints, "endpoints", "",
		"comma-separated web UI URLs of the masters (default http://"+defaultEndpoint+")")
	fs.StringVarP(&e.Output, "output", "o", "table", "output format: table or json")
	fs.DurationVar(&e.Timeout, "timeout", 5*time.Second, "timeout for each request")
	fs.StringVar(&e.tokenFile, "token-file", "",
		"file containing the admin token; RAFTCTL_TOKEN holds the token itself")
	fs.StringVar(&e.propertiesFile, "properties-file", "",
		"file with Spark's security settings (default spark-defaults.conf)")
	fs.StringVar(&e.tls.caCert, "cacert", "", "PEM file of the CA that signed the masters' certificates")
	fs.StringVar(&e.tls.cert, "cert", "", "PEM file of a client certificate")
	fs.StringVar(&e.tls.key, "key", "", "PEM file of the client certificate's key")
	fs.StringVar(&e.tls.serverName, "server-name", "", "host name expected in the masters' certificates")
	fs.BoolVar(&e.tls.insecure, "insecure", false, "skip certificate verification, exposing the token to interception")
}

// Prepare completes and validates the global flags, and creates the client.
func (e *Env) Prepare(cmd *cobra.Command) error {
	tlsFlagsGiven := e.tls != tlsFlags{}
	tokenFileGiven := e.tokenFile != ""
	if err := e.applySettings(cmd); err != nil {
		return ExitUsage.Wrap(err)
	}
	if e.Output != "table" && !e.JSON() {
		return ExitUsage.Errorf("invalid --output %q: must be table or json", e.Output)
	}
	if e.Timeout <= 0 {
		return ExitUsage.Errorf("--timeout must be positive")
	}
	e.EndpointsGiven = e.endpoints != ""
	scheme := "http://"
	if e.tls != (tlsFlags{}) {
		scheme = "https://"
	}
	list := defaultEndpoint
	if e.EndpointsGiven {
		list = e.endpoints
	}
	endpoints, err := parseEndpoints(list, scheme)
	if err != nil {
		return err
	}
	// The environment and the file may be meant for another cluster, so only flags are rejected here.
	if tlsFlagsGiven && !strings.Contains(strings.Join(endpoints, ","), "https://") {
		return ExitUsage.Errorf("TLS flags require https:// endpoints, got %s", List(endpoints))
	}
	tlsConfig, err := e.tls.config()
	if err != nil {
		return ExitUsage.Wrap(err)
	}
	token, err := e.readToken(tokenFileGiven)
	if err != nil {
		return ExitUsage.Wrap(err)
	}
	if e.tls.insecure {
		e.Notef("WARNING: --insecure skips certificate verification; the token can be intercepted")
	}
	e.Transport = &http.Transport{
		DialContext:           resolve.Dialer{Base: net.Dialer{Timeout: min(e.Timeout, 2*time.Second)}}.DialContext,
		TLSClientConfig:       tlsConfig,
		TLSHandshakeTimeout:   e.Timeout,
		ExpectContinueTimeout: time.Second,
		DisableKeepAlives:     true,
	}
	e.Client = &adminapi.Client{
		Endpoints: endpoints,
		Token:     token,
		Timeout:   e.Timeout,
		HTTP:      &http.Client{Transport: e.Transport},
	}
	return nil
}

// ClientWithTimeout returns a client like e.Client with another request timeout.
func (e *Env) ClientWithTimeout(timeout time.Duration) *adminapi.Client {
	return &adminapi.Client{Endpoints: e.Client.Endpoints, Token: e.Client.Token, Timeout: timeout, HTTP: e.Client.HTTP}
}

// Open sends a GET request without a timeout. The caller must close the response body.
func (e *Env) Open(ctx context.Context, url string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	return e.Client.Do(req)
}

func (e *Env) envVar(name string) string { return strings.TrimSpace(e.Getenv(name)) }

// parseEndpoints parses a comma-separated list of URLs and adds scheme to those without one.
func parseEndpoints(list, scheme string) (endpoints []string, err error) {
	for e := range strings.SplitSeq(list, ",") {
		e = strings.TrimRight(strings.TrimSpace(e), "/")
		if e == "" {
			continue
		}
		if !strings.Contains(e, "://") {
			e = scheme + e
		}
		u, err := url.Parse(e)
		if err == nil && u.User != nil {
			return nil, ExitUsage.Errorf("endpoint %s must not contain credentials: use --token-file", u.Host)
		}
		isWebURL := err == nil && u.Host != "" && (u.Scheme == "http" || u.Scheme == "https")
		if !isWebURL || strings.ContainsAny(e, "?#") {
			return nil, ExitUsage.Errorf("invalid endpoint %q: expected the web UI URL of a master, such as "+
				"http://host:8080", e)
		}
		endpoints = append(endpoints, e)
	}
	if endpoints == nil {
		return nil, ExitUsage.Errorf("no endpoints: set --endpoints or RAFTCTL_ENDPOINTS")
	}
	return endpoints, nil
}

// readToken reads the token from a file or the environment. There is no flag for the token itself, because other users
// can read the command line.
func (e *Env) readToken(fileFlagGiven bool) (string, error) {
	token := e.envVar("RAFTCTL_TOKEN")
	if fileFlagGiven || token == "" && e.tokenFile != "" {
		return config.ReadTokenFile(e.tokenFile)
	}
	if strings.ContainsFunc(token, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }) {
		return "", errors.New("RAFTCTL_TOKEN must not contain spaces or control characters")
	}
	return token, nil
}
