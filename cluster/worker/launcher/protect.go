package launcher

import (
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"raftmaster/cluster/security/redact"
)

// argFileEscaper escapes a string for double quotes in a Java argument file (the java manual, "Command-Line Argument
// Files"). A line break would end the argument even inside quotes.
var argFileEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`)

// nettyHostCheckKey turns off Netty's check of the host name, which rejects every certificate if Spark uses PEM files.
// Spark's launcher sets it, but a driver that is submitted over RPC does not pass through the launcher.
const nettyHostCheckKey = "io.netty.handler.ssl.defaultEndpointVerificationAlgorithm"

// Protect keeps the cluster's credentials off a command line, which every user of the machine can read (ADR 0041).
//
// A driver gets the security settings that it lacks; Spark's worker removes the secret, without which a SparkContext
// cannot start. An executor loses the passwords among its options, because it reads them from its environment. If the
// command then holds a credential, all its options with secrets move to an argument file, and if a program argument
// has a secret, so do the main class and all arguments. Other commands stay as Spark's worker builds them, except
// that none inherits a token of raftctl.
func (w *Worker) Protect(c Command) Command {
	options := slices.Clone(c.Argv[1:c.mainClass])
	program := c.Argv[c.mainClass:]
	c.Env = slices.DeleteFunc(slices.Clone(c.Env), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return redact.IsOperatorToken(name)
	})
	env := newEnviron(c.Env)
	var hidden []string
	if c.driver {
		hidden = w.missingSettings(options, env)
	} else {
		options = slices.DeleteFunc(options, func(o string) bool { return redact.IsCredential(propertyName(o)) })
	}
	if len(hidden) > 0 || slices.ContainsFunc(slices.Concat(options, program), w.Redactor.HasCredential) {
		var moved []string
		options = slices.DeleteFunc(options, func(o string) bool {
			// The class path must stay behind -cp, and an argument file cannot name another.
			move := strings.HasPrefix(o, "-") && w.hasSecret(o)
			if move {
				moved = append(moved, o)
			}
			return move
		})
		hidden = append(moved, hidden...)
		if w.hasSecret(program...) {
			hidden = append(hidden, program...)
			program = nil
		}
	}
	c.Argv = slices.Concat(c.Argv[:1], options, program)
	c.ArgFileIndex = 1 + len(options)
	for _, arg := range hidden {
		c.ArgFile = append(c.ArgFile, `"`+argFileEscaper.Replace(arg)+"\"\n"...)
	}
	// Java decodes its arguments and environment by the locale, and the default locale has only ASCII.
	secret := env.get(authSecretEnv)
	needsUTF8 := w.isTrue(authKey) && utf8.RuneCountInString(secret) != len(secret)
	if needsUTF8 && !hasUTF8Locale(env) {
		env.set("LC_ALL", "C.UTF-8")
		c.Env = env.entries()
	}
	return c
}

func hasUTF8Locale(env *environ) bool {
	for _, name := range []string{"LC_ALL", "LC_CTYPE", "LANG"} { // in order of precedence
		if locale := env.get(name); locale != "" {
			return strings.Contains(strings.ToUpper(locale), "UTF")
		}
	}
	return false
}

func (w *Worker) hasSecret(args ...string) bool {
	return slices.ContainsFunc(args, w.Redactor.HasCredential) || !slices.Equal(w.Redactor.Args(args), args)
}

// propertyName returns the name that an option -Dname=value defines.
func propertyName(option string) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(option, "-D"), "=")
	return name
}

// missingSettings returns the options that a driver needs, in addition to its own, to connect to this worker and to
// the masters. env is the driver's environment.
func (w *Worker) missingSettings(options []string, env *environ) (missing []string) {
	given := map[string]bool{}
	for _, o := range options {
		given[propertyName(o)] = true
	}
	authenticate := w.isTrue(authKey)
	rpcTLS := w.Home.major() >= 4 && w.isTrue(rpcTLSPrefix+"enabled")
	addTLS := rpcTLS && !given[rpcTLSPrefix+"enabled"]
	for _, key := range slices.Sorted(maps.Keys(w.Properties)) {
		if given[key] {
			continue
		}
		tlsKey, isTLS := strings.CutPrefix(key, tlsPrefix)
		inherited := isTLS && !strings.Contains(tlsKey, ".")
		forAuth := authenticate && (key == authKey || strings.HasPrefix(key, "spark.network.crypto."))
		forTLS := addTLS && (inherited || strings.HasPrefix(key, rpcTLSPrefix))
		// The master has removed these from a driver that uses spark.ssl.* for its web UI.
		forWebUI := authenticate && inherited && redact.IsCredential(key) && given[tlsPrefix+"enabled"]
		if forAuth || forTLS || forWebUI {
			missing = append(missing, "-D"+key+"="+w.Properties[key])
		}
	}
	if rpcTLS && !given[nettyHostCheckKey] {
		missing = append(missing, "-D"+nettyHostCheckKey+"=NONE")
	}
	if authenticate {
		missing = append(missing, "-D"+authSecretKey+"="+env.get(authSecretEnv))
	}
	return missing
}
