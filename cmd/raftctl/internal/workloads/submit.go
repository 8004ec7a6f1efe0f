package workloads

import (
	"context"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"raftmaster/cluster/client/submit"
	"raftmaster/cluster/config"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/spark/rest"
	"raftmaster/transport/spark/sparkmsg"
)

// placeholderDriverID is an ID that no master assigns. A dry run queries it to find the leader.
const placeholderDriverID = "driver-00000000000000-0000"

// openedPackages are the java.base packages that a SparkContext needs opened on Java 17
// (launcher/JavaModuleOptions.java).
var openedPackages = []string{
	"java.lang", "java.lang.invoke", "java.lang.reflect", "java.io", "java.net", "java.nio", "java.util",
	"java.util.concurrent", "java.util.concurrent.atomic", "sun.nio.ch", "sun.nio.cs", "sun.security.action",
	"sun.util.calendar", "jdk.internal.ref",
}

type submitOptions struct {
	gateway
	waitFlags
	job                                         submit.Job
	memory, javaOptions, classPath, libraryPath string
	conf, environment                           []string
	noSparkEnv, javaModules, dryRun             bool
}

// submitResult is the JSON output of "submit".
type submitResult struct {
	submit.Submission
	Gateway submit.Gateway `json:"gateway"`
	// Status is the last status seen with --wait.
	Status *submit.Status `json:"status,omitempty"`
}

func submitCommand(env *ctl.Env) *cobra.Command {
	o := &submitOptions{gateway: gateway{env: env}}
	cmd := &cobra.Command{
		Use:   "submit [flags] JAR|FILE.py [ARG...]",
		Short: "Submit a cluster-mode driver",
		Long: `Submit a cluster-mode driver to raftmaster or to Spark's own master.

The file must be readable from every worker: use an HTTP URL or a shared path.
Flags must precede it; later arguments are passed to the driver. If the response
is lost, the submission is not retried and the exit code is 124.

A Python script runs with the interpreter in --conf spark.pyspark.python, else in
PYSPARK_PYTHON of this shell or of the worker, else with python3.

Spark's security settings come from --conf and --properties-file. The driver gets
them too, except for the secret, and the settings of its web UI (spark.ui.* and
spark.redaction.*), but no other property of that file.`,
		Example: `  raftctl submit --class org.example.Main --driver-memory 2g --wait /shared/app.jar 2024-01-31
  raftctl submit --name billing-export --py-files /shared/lib.zip --wait /shared/app.py 2024-01-31`,
	}
	env.Bind(cmd, func(ctx context.Context, resource string) error {
		if resource == "" {
			return ctl.ExitUsage.Errorf("missing argument: the URL or path of a jar or .py file")
		}
		o.job.Resource = resource
		o.job.Args = cmd.Flags().Args()[1:]
		return o.run(ctx)
	})
	cmd.Args = cobra.ArbitraryArgs
	o.gateway.addFlags(cmd, "")
	o.waitFlags.addFlags(cmd, driverWaitUsage)
	ctl.AddDryRunFlag(cmd, &o.dryRun)
	fs := cmd.Flags()
	fs.SetInterspersed(false)
	fs.StringVar(&o.job.MainClass, "class", "", "main class of the jar")
	fs.StringVar(&o.job.Name, "name", "", "name of the driver and its application (default: the class or script)")
	fs.StringSliceVar(&o.job.PyFiles, "py-files", nil, "comma-separated .py, .zip or .egg files that a script imports")
	fs.IntVar(&o.job.Cores, "driver-cores", 0, "driver cores (default 1)")
	fs.StringVar(&o.memory, "driver-memory", "", "driver memory, such as 512m (default 1g)")
	fs.BoolVar(&o.job.Supervise, "supervise", false, "restart the driver if it fails")
	fs.StringArrayVar(&o.conf, "conf", nil, "Spark property as KEY=VALUE (repeatable)")
	fs.StringArrayVar(&o.environment, "env", nil, "driver environment variable as KEY=VALUE (repeatable)")
	fs.BoolVar(&o.noSparkEnv, "no-spark-env", false, "do not forward this shell's SPARK_*, PYSPARK_PYTHON and USER")
	fs.StringVar(&o.classPath, "driver-class-path", "", "colon-separated entries to prepend to the driver's class path")
	fs.StringVar(&o.libraryPath, "driver-library-path", "", "colon-separated library path of the driver")
	fs.StringVar(&o.javaOptions, "driver-java-options", "", "JVM options of the driver, with shell quoting")
	fs.BoolVar(&o.javaModules, "java-modules", false,
		"add the --add-opens options that Spark needs on Java 17 (Spark adds them only over REST, since 4.0)")
	return cmd
}

// buildJob completes o.job from the flags and validates it.
func (o *submitOptions) buildJob() error {
	j := &o.job
	if o.memory != "" {
		mb, err := rest.ParseMemoryMB(o.memory)
		if err != nil || mb < 1 {
			return ctl.ExitUsage.Errorf("invalid --driver-memory %q: must be at least 1m; a number without a unit "+
				"means bytes", o.memory)
		}
		j.MemoryMB = int(mb)
	}
	j.Conf = map[string]string{}
	j.Environment = map[string]string{}
	if !o.noSparkEnv {
		j.Environment = submit.SparkEnvironment(os.Environ())
	}
	// An RPC message reveals only a range of releases, so record the exact one for the scheduler.
	if o.kind == submit.GatewayRPC && o.sparkVersion != "" {
		j.Conf[sparkmsg.ReleaseProperty] = o.sparkVersion
	}
	if err := parsePairs(j.Conf, "--conf", o.conf); err != nil {
		return err
	}
	if err := parsePairs(j.Environment, "--env", o.environment); err != nil {
		return err
	}
	if err := o.loadSpark(j.Conf); err != nil {
		return err
	}
	maps.Copy(j.Conf, o.spark.DriverProperties)
	delete(j.Conf, "spark.authenticate.secret") // the driver gets it from its worker
	if err := config.CheckDriverUI(j.Conf); err != nil {
		return ctl.ExitUsage.Wrap(err)
	}
	j.ClassPath = rest.SplitPath(o.classPath)
	j.LibraryPath = rest.SplitPath(o.libraryPath)
	j.JavaOptions = rest.SplitCommand(o.javaOptions)
	if o.javaModules || j.IsPython() { // spark-submit adds them to every Python program.
		if o.javaOptions == "" {
			j.JavaOptions = rest.SplitCommand(j.Conf["spark.driver.extraJavaOptions"])
		}
		j.JavaOptions = append(javaModuleOptions(), j.JavaOptions...)
	}
	if j.MainClass == "" && strings.HasSuffix(j.Resource, ".jar") && slices.Contains(j.Args, "--class") {
		return ctl.ExitUsage.Errorf("--class must precede %s; later arguments are passed to the driver", j.Resource)
	}
	return gatewayError(j.Validate())
}

func javaModuleOptions() []string {
	// Arrow needs the property, and Kerberos the package.
	options := []string{
		"-XX:+IgnoreUnrecognizedVMOptions", "-Dio.netty.tryReflectionSetAccessible=true",
		"--add-opens=java.security.jgss/sun.security.krb5=ALL-UNNAMED",
	}
	for _, p := range openedPackages {
		options = append(options, "--add-opens=java.base/"+p+"=ALL-UNNAMED")
	}
	return options
}

func parsePairs(into map[string]string, flag string, pairs []string) error {
	for _, p := range pairs {
		key, value, ok := strings.Cut(p, "=")
		if !ok || key == "" {
			return ctl.ExitUsage.Errorf("invalid %s %q: expected KEY=VALUE", flag, p)
		}
		into[key] = value
	}
	return nil
}

func (o *submitOptions) run(ctx context.Context) error {
	if o.kind == gatewayAdmin {
		return ctl.ExitUsage.Errorf("submit requires --gateway rest or rpc")
	}
	if err := o.gateway.validate(); err != nil {
		return err
	}
	if err := o.waitFlags.validate(); err != nil {
		return err
	}
	if err := o.buildJob(); err != nil {
		return err
	}
	c, err := o.connect(ctx, true)
	if err != nil {
		return err
	}
	defer c.Close()
	if o.job.IsLocal() {
		o.env.Notef("note: %s must exist on every worker", o.job.Resource)
	}
	if o.dryRun {
		if _, err := c.Status(ctx, placeholderDriverID); err != nil {
			return gatewayError(err)
		}
		return o.env.PrintDryRun(ctl.Plan{Action: "submit " + o.job.Resource})
	}
	r := submitResult{Gateway: o.kind}
	r.Submission, err = c.Submit(ctx, o.job)
	if err != nil {
		return gatewayError(err)
	}
	if !o.wait {
		return o.env.Print(r, func(t *ctl.Table) {
			t.Row(r.ID)
			t.Notef("%s was accepted by %s\nnext: %s", r.ID, r.Master, o.waitCommand(r.ID))
		})
	}
	o.env.Notef("submitted as %s", r.ID)
	s, outcome := o.await(ctx, c, &o.gateway, r.ID)
	r.Status = &s
	if err := o.env.Print(r, func(t *ctl.Table) { gatewayDriverTable(t, s) }); err != nil {
		return err
	}
	return outcome
}
