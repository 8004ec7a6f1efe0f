package config

import (
	"cmp"
	"errors"
	"fmt"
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

// SecuritySetting describes a TLS setting by its flag, environment variable, property and help text.
type SecuritySetting struct {
	Flag, Env, Property, Help string
}

// WebSettings lists the TLS settings of the web UI, which masters and workers share.
var WebSettings = []SecuritySetting{
	tlsSetting("web-tls-cert", "PEM certificate that enables HTTPS for the web UI"),
	tlsSetting("web-tls-key", "PEM key of --web-tls-cert"),
	tlsSetting("web-tls-client-ca", "PEM CA; requires client certificates for the web UI"),
}

// SecuritySettings lists the TLS settings of a master.
var SecuritySettings = append([]SecuritySetting{
	tlsSetting("cluster-tls-cert", "PEM certificate that enables mutual TLS between masters"),
	tlsSetting("cluster-tls-key", "PEM key of --cluster-tls-cert"),
	tlsSetting("cluster-tls-ca", "PEM CA of all masters' certificates"),
	tlsSetting("cluster-tls-name", "name in every master's certificate (default: its host in --cluster)"),
	tlsSetting("cluster-tls-mode", "required (default), or optional while masters without a certificate remain"),
	tlsSetting("web-tls-peer-ca", "PEM CA of the HTTPS pages of workers and applications (default: all configured CAs)"),
	tlsSetting("rest-tls-cert", "PEM certificate that enables HTTPS for the REST gateway"),
	tlsSetting("rest-tls-key", "PEM key of --rest-tls-cert"),
	tlsSetting("rest-tls-client-ca", "PEM CA; requires client certificates for the REST gateway"),
}, WebSettings...)

// tlsSetting derives the other names from the flag: --web-tls-client-ca is RAFTMASTER_WEB_TLS_CLIENT_CA and
// spark.raftmaster.web.tls.clientCa.
func tlsSetting(flag, help string) SecuritySetting {
	toProperty := strings.NewReplacer("client-ca", "clientCa", "peer-ca", "peerCa", "-", ".")
	return SecuritySetting{
		Flag:     flag,
		Env:      "RAFTMASTER_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_")),
		Property: "spark.raftmaster." + toProperty.Replace(flag),
		Help:     help,
	}
}

// tlsValues returns the values of settings by flag name. flags holds the flags that were given.
func (l *loader) tlsValues(settings []SecuritySetting, flags map[string]string) map[string]string {
	v := map[string]string{}
	for _, s := range settings {
		var flag *string
		if value, ok := flags[s.Flag]; ok {
			flag = &value
		}
		v[s.Flag] = l.text(flag, option{s.Property, s.Env})
	}
	return v
}

func webTLS(v map[string]string) TLSFiles {
	return TLSFiles{v["web-tls-cert"], v["web-tls-key"], v["web-tls-client-ca"]}
}

// tlsFields returns the fields that SecuritySettings set, in that order.
func (c *Config) tlsFields() []*string {
	cluster, rest, web, mode := &c.ClusterTLS, &c.RESTTLS, &c.WebTLS, "required"
	if cluster.Optional {
		mode = "optional"
	}
	return []*string{&cluster.Cert, &cluster.Key, &cluster.CA, &cluster.Name, &mode, &c.PeerCA,
		&rest.Cert, &rest.Key, &rest.CA, &web.Cert, &web.Key, &web.CA}
}

func (l *masterLoader) applyTLS() error {
	v := l.tlsValues(SecuritySettings, l.Flags.Security)
	c, mode := &l.cfg, v["cluster-tls-mode"]
	c.WebTLS, c.PeerCA = webTLS(v), v["web-tls-peer-ca"]
	c.RESTTLS = TLSFiles{v["rest-tls-cert"], v["rest-tls-key"], v["rest-tls-client-ca"]}
	c.ClusterTLS = ClusterTLS{
		TLSFiles: TLSFiles{v["cluster-tls-cert"], v["cluster-tls-key"], v["cluster-tls-ca"]},
		Name:     v["cluster-tls-name"],
		Optional: mode == "optional",
	}
	switch {
	case mode != "" && mode != "required" && mode != "optional":
		return invalid("cluster-tls-mode", mode, "required or optional")
	case (c.ClusterTLS.Name != "" || mode != "") && !c.ClusterTLS.On():
		return errors.New("--cluster-tls-name and --cluster-tls-mode cannot be used without --cluster-tls-cert")
	}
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

// RESTRefusal returns the reason why the REST gateway must refuse every request, or "". The gateway cannot check the
// secret of spark.authenticate, so it needs a credential of its own.
func (c Config) RESTRefusal() string {
	if !c.Security.Authenticate || c.restAuthenticates() {
		return ""
	}
	return "spark.authenticate is set, so the REST gateway refuses all requests until it has a credential: set " +
		keyRESTFilters + "=" + jwsFilter + " or --rest-tls-client-ca, or submit through " + c.ClusterURL()
}

func (c Config) restAuthenticates() bool { return c.Security.RESTFilter || c.RESTTLS.CA != "" }

// validateTLS rejects incomplete TLS settings, which would protect less than they appear to.
func (c Config) validateTLS() error {
	err := cmp.Or(c.ClusterTLS.validate("cluster-tls"), validateWeb(c.WebTLS, c.Security), c.RESTTLS.validate("rest-tls"))
	switch {
	case err != nil:
		return err
	case c.ClusterTLS.On() && c.ClusterTLS.CA == "":
		return errors.New("TLS between masters requires --cluster-tls-ca")
	case c.RESTTLS.On() && !c.RESTEnabled:
		return errors.New("--rest-tls-cert is set, but spark.master.rest.enabled is false")
	}
	return nil
}

// Exposures describes, one sentence each, the unauthenticated access that this master's ports allow. Ports on loopback
// are not reported. readsNeedToken means that the token file has a token with RoleRead.
func (c Config) Exposures(readsNeedToken bool) []string {
	var out []string
	add := func(exposed bool, port string, a Address, text string) {
		if exposed && !hosts.Loopback(a.Host) {
			out = append(out, fmt.Sprintf("%s %s: %s", port, a, text))
		}
	}
	const raftAccess = "so any client can read and overwrite the cluster state and depose the leader"
	cluster := Address{c.Host, c.Port}
	spark := c.Security
	add(!spark.Authenticate && !c.ClusterTLS.On(), "cluster port", cluster,
		"masters are not authenticated (no spark.authenticate or --cluster-tls-cert), "+raftAccess)
	add(!spark.Authenticate && c.ClusterTLS.On() && c.ClusterTLS.Optional, "cluster port", cluster,
		"masters need not authenticate (--cluster-tls-mode=optional), "+raftAccess)
	add(!spark.Authenticate, "cluster port", cluster,
		"any client can register workers and run applications; set spark.authenticate")
	add(spark.Authenticate && !spark.RPCSSL.Enabled && (!spark.Crypto || spark.SASLFallback), "cluster port", cluster,
		"Spark's RPC can be read and altered on the network; set spark.network.crypto.enabled=true and "+
			"spark.network.crypto.saslFallback=false")
	add(c.RESTEnabled && !c.restAuthenticates() && !c.Security.Authenticate, "REST port", Address{c.RESTHost, c.RESTPort},
		"any client can run programs on the workers; set --rest-tls-client-ca, "+keyRESTFilters+
			" or spark.master.rest.enabled=false")
	add(c.RESTEnabled && c.Security.RESTFilter && !c.RESTTLS.On(), "REST port", Address{c.RESTHost, c.RESTPort},
		"tokens are sent unencrypted (no --rest-tls-cert)")
	open := "everything, including the log"
	if c.Security.Authenticate || c.AdminTokenFile != "" {
		open = "the state of the cluster"
	}
	return append(out, c.webExposures(readsNeedToken, open+"; add a read token to --token-file")...)
}

// WorkerExposures is like Exposures for the web UI of a worker whose settings c holds.
func (c Config) WorkerExposures(readsNeedToken bool) []string {
	return c.webExposures(readsNeedToken, "the logs and commands of all jobs; pass --token-file")
}

func (c Config) webExposures(readsNeedToken bool, open string) (out []string) {
	if hosts.Loopback(c.WebUIHost) {
		return nil
	}
	s, prefix := c.Security, fmt.Sprintf("web UI %s: ", Address{c.WebUIHost, c.WebUIPort})
	if !readsNeedToken && c.WebTLS.CA == "" && !s.WebSSL.NeedClientAuth && !s.UIFilter {
		out = append(out, prefix+"any client can read "+open+" or set --web-tls-client-ca")
	}
	if (c.AdminTokenFile != "" || s.UIFilter) && !c.WebTLS.On() && !s.WebSSL.Enabled {
		out = append(out, prefix+"tokens are sent unencrypted (no --web-tls-cert)")
	}
	return out
}
