package launcher

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"raftmaster/transport/spark/sparkmsg"
)

// assembly is a command line that has not been validated yet.
type assembly struct {
	argv []string
	// firstArgument is the index in argv of the first argument after the main class.
	firstArgument int
	env           *environ
	javaSource    string
}

const (
	// authSecretEnv passes the shared secret without exposing it on the command line (SecurityManager.scala).
	authSecretEnv = "_SPARK_AUTH_SECRET"
	authKey       = "spark.authenticate"
	authSecretKey = "spark.authenticate.secret"
	tlsPrefix     = "spark.ssl."
	rpcTLSPrefix  = "spark.ssl.rpc."
	nodeLocalKey  = "spark.ssl.useNodeLocalConf"
)

// rpcTLSPasswords are passed as environment variables since Spark 4.0 (SecurityManager.scala, SSLOptions.scala).
var rpcTLSPasswords = []struct{ key, env string }{
	{"keyPassword", "_SPARK_SSL_RPC_KEY_PASSWORD"},
	{"privateKeyPassword", "_SPARK_SSL_RPC_PRIVATE_KEY_PASSWORD"},
	{"keyStorePassword", "_SPARK_SSL_RPC_KEY_STORE_PASSWORD"},
	{"trustStorePassword", "_SPARK_SSL_RPC_TRUST_STORE_PASSWORD"},
}

// assemble follows CommandUtils.buildProcessBuilder. substitute maps whole arguments to their replacements.
func (w *Worker) assemble(c sparkmsg.Command, heap string, substitute map[string]string) (assembly, error) {
	if len(c.Unread) > 0 {
		return assembly{}, fmt.Errorf("cannot decode the command's %s: unknown Java class",
			strings.Join(c.Unread, ", "))
	}
	if c.MainClass == "" {
		return assembly{}, errors.New("the command has no main class")
	}
	for _, v := range c.Environment {
		if v.Name == "" || strings.Contains(v.Name, "=") {
			return assembly{}, fmt.Errorf("invalid environment variable name %q", v.Name)
		}
	}
	worker := newEnviron(w.Env)
	command := commandEnviron(c.Environment)
	if err := w.addToEnvironment(command, worker, c.LibraryPathEntries); err != nil {
		return assembly{}, err
	}
	vars := layeredEnv{command: command, worker: worker}
	program, source, err := w.Home.java(vars)
	if err != nil {
		return assembly{}, err
	}
	confDir := w.Home.confDir(vars.get("SPARK_CONF_DIR"))
	common, err := javaOptsFile(confDir)
	if err != nil {
		return assembly{}, err
	}
	path, err := buildClasspath(w.Home, c, confDir, vars)
	if err != nil {
		return assembly{}, err
	}
	argv := append([]string{program}, common...)
	argv = append(argv, "-cp", path, "-Xmx"+heap)
	argv = append(argv, w.withoutSecrets(c.JavaOpts)...)
	argv = append(argv, c.MainClass)
	first := len(argv)
	for _, a := range c.Arguments {
		if value, ok := substitute[a]; ok {
			a = value
		}
		argv = append(argv, a)
	}
	env := newEnviron(w.Env)
	env.setAll(command)
	return assembly{argv: argv, firstArgument: first, env: env, javaSource: source}, nil
}

// withoutSecrets drops the options that would expose a secret on the command line. Like Spark, it matches by prefix.
func (w *Worker) withoutSecrets(options []string) []string {
	dropped := []string{"-D" + authSecretKey}
	if w.Home.major() >= 4 {
		for _, p := range rpcTLSPasswords {
			dropped = append(dropped, "-D"+rpcTLSPrefix+p.key)
		}
	}
	return slices.DeleteFunc(slices.Clone(options), func(option string) bool {
		return slices.ContainsFunc(dropped, func(prefix string) bool { return strings.HasPrefix(option, prefix) })
	})
}

// addToEnvironment adds the library path and the secrets to the command's environment.
func (w *Worker) addToEnvironment(command, worker *environ, libraries []string) error {
	if len(libraries) > 0 {
		parts := slices.Clone(libraries)
		for _, from := range []*environ{command, worker} {
			if v, ok := from.lookup(libraryPath); ok {
				parts = append(parts, v)
			}
		}
		command.set(libraryPath, strings.Join(parts, ":"))
	}
	if w.isTrue(authKey) {
		secret := worker.get(authSecretEnv)
		if secret == "" {
			secret = w.Properties[authSecretKey]
		}
		if secret == "" {
			return fmt.Errorf("spark.authenticate is true but the worker has no secret: set %s", authSecretKey)
		}
		command.set(authSecretEnv, secret)
	}
	if w.Home.major() >= 4 && w.isTrue(rpcTLSPrefix+"enabled") {
		for _, p := range rpcTLSPasswords {
			value, ok := w.Properties[rpcTLSPrefix+p.key]
			if !ok && w.isTrue(tlsPrefix+"enabled") { // only then does spark.ssl.rpc inherit from spark.ssl
				value, ok = w.Properties[tlsPrefix+p.key]
			}
			if ok {
				command.set(p.env, worker.expand(value))
			}
		}
	}
	return nil
}

func (w *Worker) isTrue(key string) bool { return strings.EqualFold(w.Properties[key], "true") }

// nodeLocalTLS replaces the command's spark.ssl.* options with the worker's if the command requests it
// (Worker.maybeUpdateSSLSettings). Spark adds them in hash table order; here they are sorted.
func (w *Worker) nodeLocalTLS(c sparkmsg.Command) (sparkmsg.Command, error) {
	asked := ""
	for _, o := range c.JavaOpts {
		v, ok := strings.CutPrefix(o, "-D"+nodeLocalKey+"=")
		oneLine := !strings.ContainsAny(v, "\n\r\u0085\u2028\u2029")
		if ok && v != "" && oneLine {
			asked = v
			break
		}
	}
	if asked == "" || strings.ToLower(asked) == "false" {
		return c, nil
	}
	if strings.ToLower(asked) != "true" {
		return c, fmt.Errorf("-D%s=%s: must be true or false", nodeLocalKey, asked)
	}
	options := slices.DeleteFunc(slices.Clone(c.JavaOpts), func(o string) bool {
		return strings.HasPrefix(o, "-D"+tlsPrefix)
	})
	for _, key := range slices.Sorted(maps.Keys(w.Properties)) {
		if strings.HasPrefix(key, tlsPrefix) {
			options = append(options, "-D"+key+"="+w.Properties[key])
		}
	}
	c.JavaOpts = append(options, "-D"+nodeLocalKey+"=true")
	return c, nil
}
