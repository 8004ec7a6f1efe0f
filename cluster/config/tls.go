package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"raftmaster/transport/hosts"
)

// TLSFiles names the PEM files of a TLS server: its certificate chain, its key, and the CAs of client certificates.
type TLSFiles struct {
	Cert, Key, CA string
}

// On reports whether TLS is configured.
func (f TLSFiles) On() bool { return f.Cert != "" }

// ClusterTLS configures mutual TLS between masters. It requires CA.
type ClusterTLS struct {
	TLSFiles
	// Name is a name in every master's certificate. If empty, each certificate must match its host in the cluster list.
	Name string
	// Optional also allows masters without a certificate, while a cluster is being migrated.
	Optional bool
}

// tlsSettings declares the TLS settings of a master.
func (c *Config) tlsSettings() []setting {
	cluster, gateway := &c.ClusterTLS, &c.RESTTLS
	mode := tlsSetting("cluster-tls-mode", field{ptr: (*tlsMode)(&cluster.Optional)},
		"required (default), or optional while masters without a certificate remain")
	mode.read = cluster.readMode
	return append([]setting{
		tlsFile("cluster-tls-cert", &cluster.Cert, "PEM certificate that enables mutual TLS between masters"),
		tlsFile("cluster-tls-key", &cluster.Key, "PEM key of --cluster-tls-cert"),
		tlsFile("cluster-tls-ca", &cluster.CA, "PEM CA of all masters' certificates"),
		tlsSetting("cluster-tls-name", bind(&cluster.Name, text),
			"name in every master's certificate (default: its host in --cluster)"),
		mode,
		tlsFile("web-tls-peer-ca", &c.PeerCA,
			"PEM CA of the HTTPS pages of workers and applications (default: all configured CAs)"),
		tlsFile("rest-tls-cert", &gateway.Cert, "PEM certificate that enables HTTPS for the REST gateway"),
		tlsFile("rest-tls-key", &gateway.Key, "PEM key of --rest-tls-cert"),
		tlsFile("rest-tls-client-ca", &gateway.CA, "PEM CA; requires client certificates for the REST gateway"),
	}, webTLSSettings(&c.WebTLS)...)
}

// webTLSSettings declares the TLS settings of the web UI, which masters and workers share.
func webTLSSettings(web *TLSFiles) []setting {
	return []setting{
		tlsFile("web-tls-cert", &web.Cert, "PEM certificate that enables HTTPS for the web UI"),
		tlsFile("web-tls-key", &web.Key, "PEM key of --web-tls-cert"),
		tlsFile("web-tls-client-ca", &web.CA, "PEM CA; requires client certificates for the web UI"),
	}
}

var tlsFlagToKey = strings.NewReplacer("client-ca", "clientCa", "peer-ca", "peerCa", "-", ".")

// tlsSetting derives the other names from the flag: --web-tls-client-ca is RAFTMASTER_WEB_TLS_CLIENT_CA and
// spark.raftmaster.web.tls.clientCa.
func tlsSetting(flag string, f field, help string) setting {
	return setting{
		flag:  flag,
		env:   "RAFTMASTER_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_")),
		key:   "spark.raftmaster." + tlsFlagToKey.Replace(flag),
		field: f, local: true, help: help,
	}
}

// tlsFile is tlsSetting for the path of a PEM file.
func tlsFile(flag string, dst *string, help string) setting {
	s := tlsSetting(flag, bind(dst, text), help)
	s.credential = true
	return s
}

// tlsMode is ClusterTLS.Optional as it is written.
type tlsMode bool

func (optional tlsMode) String() string {
	if optional {
		return "optional"
	}
	return "required"
}

// readMode reads --cluster-tls-mode. The certificate and the name must have been read.
func (t *ClusterTLS) readMode(l *loader, s setting) error {
	_, mode := l.lookup(s)
	if mode != "" && mode != "required" && mode != "optional" {
		return invalid(s.flag, mode, "required or optional")
	}
	if (t.Name != "" || mode != "") && !t.On() {
		return errors.New("--cluster-tls-name and --cluster-tls-mode cannot be used without --cluster-tls-cert")
	}
	t.Optional = mode == "optional"
	return nil
}

func (f TLSFiles) validate(prefix string) error {
	if f != (TLSFiles{}) && (f.Cert == "" || f.Key == "") {
		return fmt.Errorf("TLS requires both --%[1]s-cert and --%[1]s-key", prefix)
	}
	return nil
}

// validateWeb checks the files of a web UI, which take the place of the stores of spark.ssl.standalone.*.
func validateWeb(f TLSFiles, s SparkSecurity) error {
	if f.On() && f.CA == "" && s.WebSSL.NeedClientAuth {
		return errors.New("--web-tls-cert replaces the stores of spark.ssl.standalone, so needClientAuth requires " +
			"--web-tls-client-ca")
	}
	return f.validate("web-tls")
}

// RESTRefusal returns the reason why the REST gateway must refuse every protected route, or "". It cannot check the
// secret of spark.authenticate, so it needs a credential of its own.
func (c Config) RESTRefusal() string {
	if !c.Security.Authenticate || c.restAuthenticates() {
		return ""
	}
	refused := "all requests"
	if c.REST.OpenStatus {
		refused = "all but status requests"
	}
	return "spark.authenticate is set, so the REST gateway refuses " + refused + " until it has a credential: set " +
		keyRESTFilters + "=" + jwsFilter + " or --rest-tls-client-ca, or submit through " + c.ClusterURL()
}

func (c Config) restAuthenticates() bool { return c.Security.RESTFilter || c.RESTTLS.CA != "" }

// KeepsPorts reports whether the master fails to start if a port is in use. That is so if its clients send credentials,
// because they would keep sending them to the process that has taken the port.
func (c Config) KeepsPorts() bool {
	https := c.WebTLS.On() || c.Security.WebSSL.Enabled || c.RESTTLS.On()
	return https || c.AdminTokenFile != "" || c.Security.UIFilter || c.Security.RESTFilter
}

// validateTLS rejects incomplete TLS settings, which would protect less than they appear to.
func (c Config) validateTLS() error {
	if err := c.ClusterTLS.validate("cluster-tls"); err != nil {
		return err
	}
	if err := validateWeb(c.WebTLS, c.Security); err != nil {
		return err
	}
	if err := c.validateReads(); err != nil {
		return err
	}
	if err := c.RESTTLS.validate("rest-tls"); err != nil {
		return err
	}
	switch {
	case c.ClusterTLS.On() && c.ClusterTLS.CA == "":
		return errors.New("TLS between masters requires --cluster-tls-ca")
	case c.RESTTLS.On() && !c.RESTEnabled:
		return errors.New("--rest-tls-cert is set, but spark.master.rest.enabled is false")
	}
	return nil
}

// Exposures describes, one sentence each, the unauthenticated access that this master's ports allow. Ports on loopback
// are not reported. readsNeedToken is the result of ReadsNeedToken at the start, or false without a token file.
func (c Config) Exposures(readsNeedToken bool) []string {
	open := "everything, including the log"
	if c.Security.Authenticate || c.AdminTokenFile != "" {
		open = "the state of the cluster"
	}
	web := c.webExposures(readsNeedToken, open+"; pass --token-file with --web-reads closed")
	return slices.Concat(c.clusterExposures(), c.restExposures(), web)
}

func (c Config) clusterExposures() []string {
	if hosts.Loopback(c.Host) {
		return nil
	}
	s := c.Security
	prefix := fmt.Sprintf("cluster port %s: ", Address{c.Host, c.Port})
	if s.Authenticate {
		alwaysAuthEngine := s.Crypto && !s.SASLFallback
		if s.RPCSSL.Enabled || alwaysAuthEngine {
			return nil
		}
		return []string{prefix + "Spark's RPC can be read and altered on the network; " +
			"set spark.network.crypto.enabled=true and spark.network.crypto.saslFallback=false"}
	}
	const raftAccess = "so any client can read and overwrite the cluster state and depose the leader"
	var out []string
	switch {
	case !c.ClusterTLS.On():
		out = append(out,
			prefix+"masters are not authenticated (no spark.authenticate or --cluster-tls-cert), "+raftAccess)
	case c.ClusterTLS.Optional:
		out = append(out, prefix+"masters need not authenticate (--cluster-tls-mode=optional), "+raftAccess)
	}
	return append(out, prefix+"any client can register workers and run applications; set spark.authenticate")
}

func (c Config) restExposures() []string {
	if !c.RESTEnabled || hosts.Loopback(c.RESTHost) {
		return nil
	}
	prefix := fmt.Sprintf("REST port %s: ", Address{c.RESTHost, c.RESTPort})
	if !c.restAuthenticates() && !c.Security.Authenticate {
		return []string{prefix + "any client can run programs on the workers; set --rest-tls-client-ca, " +
			keyRESTFilters + " or spark.master.rest.enabled=false"}
	}
	var out []string
	if c.Security.RESTFilter && !c.RESTTLS.On() {
		out = append(out, prefix+"tokens are sent unencrypted (no --rest-tls-cert)")
	}
	if c.REST.OpenStatus {
		out = append(out, prefix+"any client can read the state of a driver (spark.raftmaster.rest.openStatus)")
	}
	return out
}

// WorkerExposures is like Exposures for the web UI of a worker whose settings c holds.
func (c Config) WorkerExposures(readsNeedToken bool) []string {
	return c.webExposures(readsNeedToken, "the logs and commands of all jobs; pass --token-file")
}

func (c Config) webExposures(readsNeedToken bool, open string) (out []string) {
	if hosts.Loopback(c.WebUIHost) {
		return nil
	}
	s := c.Security
	prefix := fmt.Sprintf("web UI %s: ", Address{c.WebUIHost, c.WebUIPort})
	needsCertificate := c.WebTLS.CA != "" || s.WebSSL.NeedClientAuth
	if !readsNeedToken && !needsCertificate && !s.UIFilter {
		out = append(out, prefix+"any client can read "+open+" or set --web-tls-client-ca")
	}
	usesTokens := c.AdminTokenFile != "" || s.UIFilter
	if usesTokens && !c.WebTLS.On() && !s.WebSSL.Enabled {
		out = append(out, prefix+"tokens are sent unencrypted (no --web-tls-cert)")
	}
	return out
}
