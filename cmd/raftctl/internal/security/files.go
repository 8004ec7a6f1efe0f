package security

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/magiconair/properties"

	"raftmaster/cluster/config"
	"raftmaster/cluster/security/redact"
)

// directory holds the contents of files by name. Each directory is complete in itself and has no absolute paths, so it
// can be copied to any place.
type directory map[string]string

// sparkDefaults is the file that Spark and raftmaster read from SPARK_CONF_DIR.
const sparkDefaults = "spark-defaults.conf"

// The files of the authority that other directories repeat.
const (
	sharedSettings = "shared.conf"
	operateToken   = "operate.token"
	readToken      = "read.token"
	// workerToken is separate because jobs can read the files of their worker.
	workerToken = "worker.token"
)

// newSecret returns 256 random bits as text.
func newSecret() string {
	b := make([]byte, 32)
	_, _ = rand.Read(b) // it never fails
	return hex.EncodeToString(b)
}

// newAuthorityDirectory returns everything that the other directories are derived from. There are three
// authorities: for the masters' web ports and for clients, for the workers' web ports, and for Raft. Jobs can read
// their worker's key, which must not pass for that of a master on the same host.
func newAuthorityDirectory(cipher string) (directory, error) {
	d := directory{
		operateToken: newSecret() + "\n", readToken: newSecret() + "\n", workerToken: newSecret() + "\n",
		sharedSettings: `# These settings must be the same for all masters, workers and applications.
spark.authenticate true
spark.authenticate.secret ` + newSecret() + `
spark.network.crypto.enabled true
spark.network.crypto.authEngineVersion 2
spark.network.crypto.cipher ` + cipher + `
spark.network.crypto.saslFallback false
spark.master.rest.enabled false

# A driver's web UI has no authentication of its own. The files for submitting add a filter, and enable it again.
spark.ui.enabled false
`}
	web, err := newWebAuthority("raftmaster web authority")
	if err != nil {
		return nil, err
	}
	workers, err := newWebAuthority("raftmaster worker authority")
	if err != nil {
		return nil, err
	}
	cluster, err := newAuthority("raftmaster cluster authority")
	if err != nil {
		return nil, err
	}
	if err := d.addPair("ca", web); err != nil {
		return nil, err
	}
	if err := d.addPair("worker-ca", workers); err != nil {
		return nil, err
	}
	if err := d.addPair("cluster-ca", cluster); err != nil {
		return nil, err
	}
	return d, nil
}

func readAuthorityDirectory(path string) (directory, error) {
	d := directory{}
	for _, name := range []string{
		sharedSettings, operateToken, readToken, workerToken,
		"ca.pem", "ca.key", "worker-ca.pem", "worker-ca.key", "cluster-ca.pem", "cluster-ca.key",
	} {
		data, err := os.ReadFile(filepath.Join(path, name))
		if err != nil {
			return nil, fmt.Errorf("read authority: %w\nnext: pass the --dir of raftctl security init", err)
		}
		d[name] = strings.TrimSpace(string(data)) + "\n"
	}
	return d, nil
}

// issuer derives the directories of a cluster's machines from its authority.
type issuer struct {
	authority        directory
	masters, workers *webAuthority
	cluster          tls.Certificate
	// masterURL lists all masters, and endpoints their web UIs.
	masterURL, endpoints string
	// firstTokens is the token file of the masters of a new cluster, and otherwise empty. Operators add and revoke
	// tokens on the masters, so a file from the authority could restore a revoked one.
	firstTokens string
	// driverSettings are not shared, because masters read the same properties.
	driverSettings string
}

func newIssuer(authority directory) (*issuer, error) {
	masters, err := authority.parseWebAuthority("ca")
	if err != nil {
		return nil, err
	}
	workers, err := authority.parseWebAuthority("worker-ca")
	if err != nil {
		return nil, err
	}
	cluster, err := authority.parsePair("cluster-ca")
	if err != nil {
		return nil, err
	}
	loader := properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}
	shared, err := loader.LoadBytes([]byte(authority[sharedSettings]))
	if err != nil {
		return nil, fmt.Errorf("read authority %s: %w", sharedSettings, err)
	}
	i := &issuer{authority: authority, masters: masters, workers: workers, cluster: cluster}
	if secret := strings.TrimSpace(shared.GetString("spark.authenticate.secret", "")); secret != "" {
		i.driverSettings = config.SparkSecurity{Secret: config.Secret(secret)}.DriverUISettings()
	}
	return i, nil
}

// parsePair parses the files NAME.pem and NAME.key of an authority.
func (d directory) parsePair(name string) (tls.Certificate, error) {
	c, err := tls.X509KeyPair([]byte(d[name+".pem"]), []byte(d[name+".key"]))
	if err != nil {
		return c, fmt.Errorf("read authority %s.pem: %w", name, err)
	}
	return c, nil
}

// redactionSettings precede the authority's settings, which can therefore override them.
const redactionSettings = `# Spark's workers and drivers show the values of all other properties in logs and pages.
spark.redaction.regex ` + redact.SparkNames + "\n\n"

// settings returns a properties file with the shared settings and more.
func (i *issuer) settings(more string) string {
	return redactionSettings + i.authority[sharedSettings] + "\nspark.ui.reverseProxy true\n\n" + more
}

const webSettings = `# Paths are relative to this file.
spark.raftmaster.web.tls.cert web.pem
spark.raftmaster.web.tls.key web.key
`

func (i *issuer) master(host string) (directory, error) {
	web, err := issue(i.masters.forPrograms, host, x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth)
	if err != nil {
		return nil, err
	}
	cluster, err := issue(i.cluster, host, x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth)
	if err != nil {
		return nil, err
	}
	d := directory{
		"trusted-workers.pem": certificatePEM(i.workers.forPrograms),
		"cluster-ca.pem":      i.authority["cluster-ca.pem"],
		sparkDefaults: i.settings("spark.raftmaster.cluster " + i.masterURL + "\n\n" + webSettings +
			`spark.raftmaster.admin.tokenFile tokens
spark.raftmaster.web.reads closed
spark.raftmaster.web.tls.peerCa trusted-workers.pem
spark.raftmaster.cluster.tls.cert cluster.pem
spark.raftmaster.cluster.tls.key cluster.key
spark.raftmaster.cluster.tls.ca cluster-ca.pem
`)}
	if i.firstTokens != "" {
		d["tokens"] = i.firstTokens
	}
	if err := d.addPair("web", web); err != nil {
		return nil, err
	}
	if err := d.addPair("cluster", cluster); err != nil {
		return nil, err
	}
	return d, nil
}

// worker returns the files for both kinds of worker. Its certificate cannot authenticate a client, so a job that reads
// the key cannot use it on other workers.
func (i *issuer) worker(host string) (directory, error) {
	web, err := issue(i.workers.forPrograms, host, x509.ExtKeyUsageServerAuth)
	if err != nil {
		return nil, err
	}
	password := newSecret()
	d := directory{
		"tokens": i.authority[workerToken],
		"raftmaster.conf": i.settings("spark.raftmaster.cluster " + i.masterURL + "\n\n" + webSettings +
			"spark.raftmaster.worker.tokenFile tokens\n"),
		// Client certificates are the only protection of its pages that Spark 3.5 has built in.
		sparkDefaults: i.settings(`spark.ssl.standalone.enabled true
spark.ssl.standalone.needClientAuth true
spark.ssl.standalone.keyStore ${env:SPARK_CONF_DIR}/keystore.p12
spark.ssl.standalone.keyStorePassword ` + password + `
spark.ssl.standalone.keyStoreType PKCS12
spark.ssl.standalone.trustStore ${env:SPARK_CONF_DIR}/truststore.p12
spark.ssl.standalone.trustStorePassword ` + password + `
spark.ssl.standalone.trustStoreType PKCS12
`)}
	if err := d.addPair("web", web); err != nil {
		return nil, err
	}
	if err := d.addKeyStore("keystore.p12", web, i.workers.forPrograms, password); err != nil {
		return nil, err
	}
	if err := d.addTrustStore("truststore.p12", i.masters.forPrograms, password); err != nil {
		return nil, err
	}
	return d, nil
}

func (i *issuer) client(string) (directory, error) {
	return directory{sparkDefaults: i.settings("spark.master " + i.masterURL + "\n\n" + i.driverSettings)}, nil
}

func (i *issuer) raftctl(string) (directory, error) {
	client, err := issueClient(i.masters.forPrograms, "raftctl")
	if err != nil {
		return nil, err
	}
	password := newSecret()
	d := directory{
		"client.p12.password": password + "\n",
		"trusted-masters.pem": certificatePEM(i.masters.forPrograms),
		sharedSettings:        i.settings(i.driverSettings),
		"config": `# raftctl reads this file if its directory is ~/.config/raftctl, or with --config.
endpoints = ` + i.endpoints + `
token-file = operate.token
cacert = trusted-masters.pem
cert = client.pem
key = client.key
properties-file = shared.conf
`,
		"env": `# Source this file in bash or zsh. In other shells, change to its directory first.
raftctl_dir=$(CDPATH='' cd -- "$(dirname -- "${BASH_SOURCE:-${ZSH_VERSION:+$0}}")" && pwd)
export RAFTCTL_ENDPOINTS='` + i.endpoints + `'
export RAFTCTL_TOKEN="$(cat "$raftctl_dir/operate.token")"
export RAFTCTL_CACERT="$raftctl_dir/trusted-masters.pem"
export RAFTCTL_CERT="$raftctl_dir/client.pem"
export RAFTCTL_KEY="$raftctl_dir/client.key"
export RAFTCTL_PROPERTIES_FILE="$raftctl_dir/shared.conf"
`}
	for _, name := range []string{i.masters.file, i.workers.file, operateToken, readToken, workerToken} {
		d[name] = i.authority[name]
	}
	if err := d.addPair("client", client); err != nil {
		return nil, err
	}
	if err := d.addKeyStore("client.p12", client, i.masters.forBrowsers, password); err != nil {
		return nil, err
	}
	return d, nil
}

// write creates the directory at path, accessible only to its owner. It appears complete or not at all, and never
// replaces an existing one.
func (d directory) write(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	temp, err := os.MkdirTemp(filepath.Dir(path), ".new-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(temp) }() // it exists only after a failure, which is reported
	for name, content := range d {
		if err := os.WriteFile(filepath.Join(temp, name), []byte(content), 0o600); err != nil {
			return err
		}
	}
	return os.Rename(temp, path)
}
