package security

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"raftmaster/cluster/config"
	"raftmaster/cluster/disk"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/hosts"
)

const authorityDir, raftctlDir = "authority", "raftctl"

var ciphers = map[string]string{"gcm": "AES/GCM/NoPadding", "ctr": "AES/CTR/NoPadding"}

// setup holds the flags that init and add share.
type setup struct {
	env              *ctl.Env
	dir              string
	masters, workers []string
	webPort          uint16
}

func (s *setup) bind(cmd *cobra.Command, run func() error) *cobra.Command {
	fs := cmd.Flags()
	fs.StringSliceVar(&s.masters, "hosts", nil, "all masters: names or IP addresses, with a port unless it is 7077")
	fs.StringSliceVar(&s.workers, "workers", nil, "names or IP addresses of workers; *.DOMAIN covers a whole domain")
	fs.StringVar(&s.dir, "dir", "", "directory of the authority and of all generated files")
	fs.Uint16Var(&s.webPort, "webui-port", config.DefaultWebUIPort, "web UI port of the masters")
	// No master is contacted, and the settings of raftctl may name the files that are about to be written again.
	cmd.PreRun = func(*cobra.Command, []string) {
		s.env.Getenv = func(string) string { return "" }
		s.env.ConfigFiles = nil
	}
	return s.env.Bind(cmd, func(context.Context, string) error {
		if len(s.masters) == 0 || s.dir == "" {
			return ctl.ExitUsage.Errorf("--hosts and --dir are required")
		}
		return run()
	})
}

func initCommand(env *ctl.Env) *cobra.Command {
	s := &setup{env: env}
	var cipher string
	cmd := &cobra.Command{
		Use: "init", Short: "Write the certificates, secret, tokens and configuration of a secured cluster",
		Example: "  raftctl security init --hosts a,b,c --workers w1,w2 --dir secure",
		Long: `Write a certificate authority, the shared secret, tokens, and one directory for each master, each worker,
applications and raftctl. Without --workers, the workers are on the masters' hosts. Nothing is ever overwritten.`,
	}
	cmd.Flags().StringVar(&cipher, "cipher", "gcm",
		"gcm, or ctr for Spark 4.0.1 and other releases without a working GCM; ctr does not detect tampering")
	return s.bind(cmd, func() error {
		if ciphers[cipher] == "" {
			return ctl.ExitUsage.Errorf("invalid --cipher %q: must be gcm or ctr", cipher)
		}
		authority, err := newAuthorityDirectory(ciphers[cipher])
		if err != nil {
			return err
		}
		return s.run(authority, true)
	})
}

func addCommand(env *ctl.Env) *cobra.Command {
	s := &setup{env: env}
	cmd := &cobra.Command{
		Use: "add", Short: "Write the files of more masters or workers, with the existing authority",
		Example: "  raftctl security add --hosts a,b,c --workers w3 --dir secure",
		Long: `Write the directories that are missing for the given masters and workers, applications and raftctl.
To renew a certificate or apply a change in authority/shared.conf, delete the directory first. The authorities for
browsers, ca.pem and worker-ca.pem, list the cluster's hosts and are updated. A master's file tokens is not written,
so that no revoked token returns: copy it from a running master.`,
	}
	return s.bind(cmd, func() error {
		authority, err := readAuthorityDirectory(filepath.Join(s.dir, authorityDir))
		if err != nil {
			return err
		}
		return s.run(authority, false)
	})
}

// target is a directory to write.
type target struct {
	Role string `json:"role"`
	Host string `json:"host"`
	Path string `json:"path"`

	generate func(host string) (directory, error)
}

func (t target) exists() bool {
	_, err := os.Lstat(t.Path)
	return err == nil
}

func (t target) write() error {
	d, err := t.generate(t.Host)
	if err != nil {
		return err
	}
	return d.write(t.Path)
}

// setupResult is the JSON output of "security init" and "security add".
type setupResult struct {
	MasterURL   string   `json:"master_url"`
	Directories []target `json:"directories"`
}

// run writes the missing directories. A new authority is written too, and must not be mixed with existing files.
func (s *setup) run(authority directory, isNew bool) error {
	i, err := newIssuer(authority)
	if err != nil {
		return err
	}
	if isNew {
		i.firstTokens = "admin operate " + authority[operateToken] + "reader read " + authority[readToken]
	}
	targets, err := s.plan(i, isNew)
	if err != nil {
		return ctl.ExitUsage.Wrap(err)
	}
	if at := slices.IndexFunc(targets, target.exists); at >= 0 && isNew {
		return ctl.ExitRefused.Errorf("%s exists and is not overwritten\n"+
			"next: choose another --dir, or add hosts with raftctl security add", targets[at].Path)
	}
	masterHosts := hostsOf(targets, "master")
	changed, err := i.cover(masterHosts, hostsOf(targets, "worker"))
	if err != nil {
		return err
	}
	if !isNew {
		if err := s.replaceAuthorities(authority, changed); err != nil {
			return err
		}
	}
	r := setupResult{MasterURL: i.masterURL}
	for _, t := range targets {
		if t.exists() { // from an earlier run, or for another master or worker on the same host
			continue
		}
		if err := t.write(); err != nil {
			return fmt.Errorf("write %s: %w", t.Path, err)
		}
		r.Directories = append(r.Directories, t)
	}
	if r.Directories == nil {
		return ctl.ExitRefused.Errorf("all directories exist and are not overwritten\n" +
			"next: name the new host in --hosts or --workers, or delete a directory to renew it")
	}
	if runtime.GOOS == "windows" {
		s.env.Notef("WARNING: the files have the permissions of %s; make sure that only you can read it", s.dir)
	}
	if err := s.env.Print(r, r.table); err != nil {
		return err
	}
	if !isNew && len(hostsOf(r.Directories, "master")) > 0 {
		s.env.Notef(missingTokensNote)
	}
	if shared := i.sharedHosts(masterHosts); len(shared) > 0 {
		s.env.Notef(sharedHostsWarning, strings.Join(shared, ", "))
	}
	return nil
}

const missingTokensNote = `
The masters' new directories have no tokens, because only the masters know which ones are still valid.
Before a new master starts, copy the file tokens from a running master into its directory. Others keep their file.`

const sharedHostsWarning = `
WARNING: workers share a host with a master: %s
A job there can take the ports of a stopped master and, if it runs as the same user, read the master's credentials.
Prefer separate machines (--workers). Otherwise run the master as another user, and never override a browser's
certificate warning on these hosts: browsers do not trust the workers there, so read job logs in the console.`

func hostsOf(targets []target, role string) (list []string) {
	for _, t := range targets {
		if t.Role == role {
			list = append(list, t.Host)
		}
	}
	return list
}

// replaceAuthorities writes the changed authorities for browsers. The directory authority comes last, so that a second
// run repeats a change that has failed.
func (s *setup) replaceAuthorities(authority directory, changed []string) error {
	for _, dir := range []string{raftctlDir, authorityDir} {
		for _, name := range changed {
			path := filepath.Join(s.dir, dir, name)
			err := disk.WriteFile(path, []byte(authority[name]), 0o600)
			if err != nil && !errors.Is(err, os.ErrNotExist) { // A missing directory is written later.
				return fmt.Errorf("write %s: %w", path, err)
			}
		}
	}
	for _, name := range changed {
		s.env.Notef("for browsers to accept the new hosts, import %s again", filepath.Join(s.dir, raftctlDir, name))
	}
	return nil
}

// plan validates the hosts, gives i the masters' URLs, and lists all directories of the cluster.
func (s *setup) plan(i *issuer, isNew bool) (targets []target, _ error) {
	add := func(role, host, parent string, generate func(string) (directory, error)) {
		name := strings.NewReplacer("*", "_", ":", "_").Replace(host)
		targets = append(targets, target{role, host, filepath.Join(s.dir, parent, name), generate})
	}
	add("authority", "", authorityDir, func(string) (directory, error) { return i.authority, nil })
	var addresses, endpoints, workers []string
	perHost := map[string]int{}
	for _, entry := range s.masters {
		a, err := parseHost(entry, false)
		if err != nil {
			return nil, err
		}
		if slices.Contains(addresses, a.String()) {
			return nil, fmt.Errorf("--hosts lists %s twice", a)
		}
		// Masters on one host take consecutive web UI ports.
		web := config.Address{Host: a.Host, Port: int(s.webPort) + perHost[a.Host]}
		perHost[a.Host]++
		addresses = append(addresses, a.String())
		endpoints = append(endpoints, "https://"+web.String())
		add("master", a.Host, "masters", i.master)
		workers = append(workers, a.Host)
	}
	i.masterURL = "spark://" + strings.Join(addresses, ",")
	i.endpoints = strings.Join(endpoints, ",")
	if s.workers != nil || !isNew {
		workers = s.workers
	}
	for _, entry := range workers {
		a, err := parseHost(entry, true)
		if err != nil {
			return nil, err
		}
		add("worker", a.Host, "workers", i.worker)
	}
	add("applications", "", "client", i.client)
	add("raftctl", "", raftctlDir, i.raftctl)
	return targets, nil
}

var hostName = regexp.MustCompile(`^(\*\.)?\w[\w-]*(\.\w[\w-]*)*$`)

// parseHost parses HOST or HOST:PORT. The host becomes part of a path, a certificate and a shell script.
func parseHost(entry string, allowDomain bool) (config.Address, error) {
	address := strings.TrimPrefix(strings.TrimSpace(entry), "spark://")
	if _, _, err := net.SplitHostPort(address); err != nil {
		address = config.Address{Host: address, Port: config.DefaultPort}.String()
	}
	list, err := config.ParseCluster(address)
	if err == nil {
		host := list[0].Host
		isName := hostName.MatchString(host) && (allowDomain || host[0] != '*')
		if (isName || net.ParseIP(host) != nil) && !hosts.Wildcard(host) {
			return list[0], nil
		}
	}
	return config.Address{}, fmt.Errorf("invalid host %q: expected the name or IP address that other machines "+
		"connect to, optionally with a port", entry)
}

func (r setupResult) table(t *ctl.Table) {
	t.Row("FOR", "HOST", "DIRECTORY")
	for _, d := range r.Directories {
		t.Row(d.Role, d.Host, d.Path)
	}
	t.Notef(`
Next:
1. Keep the authority off the cluster's machines. Only raftctl security add needs it.
2. Copy each other directory to its machine, to any path DIR, and give it to the user that runs the program.
3. Start the programs. This kills any running jobs: see docs/operations/security.md#secure-a-running-cluster
     master             SPARK_CONF_DIR=DIR raftmaster server --host 0.0.0.0 [--port PORT] [--webui-port PORT]
     raftmaster worker  SPARK_PUBLIC_DNS=HOST raftmaster worker --properties-file DIR/raftmaster.conf
     Spark's worker     SPARK_PUBLIC_DNS=HOST SPARK_CONF_DIR=DIR start-worker.sh %s
     application        SPARK_CONF_DIR=DIR spark-submit ...
4. Check the result:    raftctl --config DIR/config security check
   With its directory as ~/.config/raftctl, or after ". DIR/env", raftctl needs no flags.
   In a browser, import its ca.pem as an authority, and sign in with its operate.token.
   For the workers' own pages, also import worker-ca.pem.

The certificates are valid for %d years. See docs/operations/security.md.`,
		adminapi.ShellQuote(r.MasterURL), certificateYears)
}
