package realspark

import (
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
)

//go:embed testdata/app.py
var appScript []byte

// AppOptions configure an application.
type AppOptions struct {
	Spark         Spark             // default: the cluster's
	Name          string            // default: app1, app2...
	Cores         int               // spark.cores.max; 0: no limit
	ExecutorCores int               // spark.executor.cores; 0: unset
	Master        string            // default: the URL of all masters
	Host          string            // default: an address of its own
	JVM           bool              // a Java program from a jar instead of Python
	Conf          map[string]string // additional spark.* settings
}

// App is a remote-controlled Python or Java application, started with spark-submit in client mode.
type App struct {
	*Process
	*ProgramRun // nil before WaitScript

	cluster *Cluster
	control *Control
}

// StartApp starts an application and does not wait for its registration.
func (c *Cluster) StartApp(opts AppOptions) *App {
	c.tb.Helper()
	n := len(c.apps) + 1
	if opts.Name == "" {
		opts.Name = fmt.Sprintf("app%d", n)
	}
	if opts.Spark.Home == "" {
		opts.Spark = c.opts.Spark
	}
	if opts.Host == "" {
		opts.Host = c.host(firstApp + n - 1)
	}
	a := &App{cluster: c, control: c.NewControl(opts.Name)}
	var flags, program []string
	if opts.JVM {
		jar, err := ControlJar(opts.Spark)
		if err != nil {
			c.tb.Fatalf("%v", err)
		}
		flags = []string{"--class", controlClass}
		program = []string{jar}
	} else {
		program = []string{c.script()}
	}
	var err error
	a.Process, err = c.submit(opts, opts.Host, flags,
		append(program, a.control.Address(), a.control.TaskLog())...)
	if err != nil {
		c.tb.Fatalf("start %s: %v", opts.Name, err)
	}
	c.apps = append(c.apps, a)
	return a
}

// script writes the Python program and returns its path.
func (c *Cluster) script() string {
	c.tb.Helper()
	path := filepath.Join(c.dir, "app.py")
	if err := os.WriteFile(path, appScript, 0o644); err != nil {
		c.tb.Fatalf("application script: %v", err)
	}
	return path
}

// submit runs spark-submit in client mode with the given flags. program is the application and its arguments.
func (c *Cluster) submit(opts AppOptions, host string, flags []string, program ...string) (*Process, error) {
	if opts.Master == "" {
		opts.Master = c.URL()
	}
	conf := c.appConf(opts)
	if conf["spark.driver.host"] == "" {
		conf["spark.driver.host"] = host
	}
	args := []string{filepath.Join(opts.Spark.Home, "bin", "spark-submit"), "--master", opts.Master}
	for _, k := range sortedKeys(conf) {
		args = append(args, "--conf", k+"="+conf[k])
	}
	args = append(append(args, flags...), program...)
	env := map[string]string{"SPARK_HOME": opts.Spark.Home, "PYSPARK_PYTHON": opts.Spark.Python}
	return c.start(opts.Name, host, env, append(lowPriority, args...))
}

// appConf is the configuration of an application, in client or cluster mode.
func (c *Cluster) appConf(opts AppOptions) map[string]string {
	conf := map[string]string{
		"spark.app.name":                 opts.Name,
		"spark.driver.memory":            "512m",
		"spark.executor.memory":          "512m",
		"spark.eventLog.enabled":         "true",
		"spark.eventLog.dir":             "file://" + filepath.Join(c.dir, "events"),
		"spark.eventLog.compress":        "false",
		"spark.eventLog.rolling.enabled": "false",
	}
	if opts.Cores > 0 {
		conf["spark.cores.max"] = fmt.Sprint(opts.Cores)
	}
	if opts.ExecutorCores > 0 {
		conf["spark.executor.cores"] = fmt.Sprint(opts.ExecutorCores)
	}
	for k, v := range opts.Conf {
		conf[k] = v
	}
	return conf
}

// WaitScript waits for the program to start and asks it to create its SparkContext. Use WaitRegistered to wait for the
// result.
func (a *App) WaitScript() {
	a.cluster.tb.Helper()
	a.ProgramRun = a.control.Next(startTimeout)
	a.mustSend(map[string]any{"cmd": "start"})
}

// WaitRegistered waits until the application has an ID. It must follow WaitScript.
func (a *App) WaitRegistered() {
	a.cluster.tb.Helper()
	event, err := a.await("started", startTimeout)
	if err != nil {
		a.cluster.tb.Fatalf("%v", err)
	}
	a.ID = event.AppID
}

// WaitStarted waits until the application is registered.
func (a *App) WaitStarted() *App {
	a.cluster.tb.Helper()
	a.WaitScript()
	a.WaitRegistered()
	return a
}

// Finish stops the application gracefully and waits for exit code 0.
func (a *App) Finish() {
	a.cluster.tb.Helper()
	a.FinishProgram()
	code, err := a.Wait(startTimeout)
	if err != nil || code != 0 {
		a.cluster.tb.Fatalf("%s: exit code %d (%v), want 0", a.Name, code, err)
	}
}
