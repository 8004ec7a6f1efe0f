package submit

import (
	"fmt"
	"maps"
	"math"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"raftmaster/cluster/security/redact"
	"raftmaster/transport/spark/rest"
	"raftmaster/transport/spark/sparkmsg"
)

// Job is a driver to run in cluster mode. Unset fields have the defaults of spark-submit.
type Job struct {
	// Resource is the URL of a jar or a .py file, which the worker must be able to read. A plain path means a file:
	// URL.
	Resource  string
	MainClass string
	Args      []string
	// PyFiles are the .py, .zip and .egg files that a Python program imports from, named like Resource. The default is
	// spark.submit.pyFiles in Conf.
	PyFiles []string
	// Name is spark.app.name. The default is the value in Conf, else the main class or the name of the .py file.
	Name string
	// Cores and MemoryMB are the driver's resources. The defaults are the values in Conf, else 1 and 1024.
	Cores, MemoryMB int
	// Supervise restarts the driver when it fails.
	Supervise bool
	// Conf holds properties whose names start with "spark.".
	Conf map[string]string
	// Environment holds variables for the driver process; see SparkEnvironment.
	Environment map[string]string
	// ClassPath, LibraryPath and JavaOptions, if set, override spark.driver.extraClassPath, extraLibraryPath and
	// extraJavaOptions in Conf.
	ClassPath, LibraryPath, JavaOptions []string
	// Submitted is spark.app.submitTime. The default is the current time.
	Submitted time.Time
}

const redactionRegex = "spark.redaction.regex"

// localVariables describe the submitting machine and are not passed to a driver.
var localVariables = []string{"SPARK_ENV_LOADED", "SPARK_HOME", "SPARK_CONF_DIR", "SPARK_LOCAL_IP",
	"SPARK_LOCAL_HOSTNAME"}

// SparkEnvironment selects from NAME=VALUE pairs the variables that spark-submit passes to a driver
// (RestSubmissionClient.filterSystemEnvironment), and those that name the submitter and Python's interpreter.
func SparkEnvironment(environ []string) map[string]string {
	selected := map[string]string{}
	for _, entry := range environ {
		name, value, ok := strings.Cut(entry, "=")
		ofSpark := strings.HasPrefix(name, "SPARK_") && !slices.Contains(localVariables, name)
		if ok && (ofSpark || name == "USER" || name == "PYSPARK_PYTHON") {
			selected[name] = value
		}
	}
	return selected
}

// Validate checks the job without contacting a master. The error is an *InvalidError.
func (j *Job) Validate() error {
	if err := j.checkResource(); err != nil {
		return err
	}
	switch {
	case j.MainClass == "" && !j.IsPython():
		return invalidf("main class is missing: pass --class CLASS before the jar")
	case j.MainClass != "" && j.IsPython():
		return invalidf("a .py file has no main class")
	case len(j.PyFiles) > 0 && !j.IsPython():
		return invalidf("only a .py file can have --py-files")
	case min(j.Cores, j.MemoryMB) < 0 || max(j.Cores, j.MemoryMB) > math.MaxInt32:
		return invalidf("driver cores %d or memory %d MiB out of range", j.Cores, j.MemoryMB)
	}
	if _, err := regexp.Compile(j.Conf[redactionRegex]); err != nil && j.IsPython() {
		return invalidf("invalid %s: %v; give one in RE2 syntax, to keep the script's secrets out of the worker's log",
			redactionRegex, err)
	}
	texts := slices.Concat([]string{j.Resource, j.MainClass, j.Name}, j.Args, j.PyFiles,
		j.ClassPath, j.LibraryPath, j.JavaOptions)
	for key, value := range j.Conf {
		if !strings.HasPrefix(key, "spark.") {
			return invalidf("invalid property %.200q: the name must begin with spark.", key)
		}
		texts = append(texts, key, value)
	}
	for name, value := range j.Environment {
		if name == "" || strings.Contains(name, "=") {
			return invalidf("invalid environment variable name %.200q", name)
		}
		texts = append(texts, name, value)
	}
	for _, text := range texts {
		if strings.ContainsRune(text, 0) { // It cannot be passed to a process.
			return invalidf("%.200q contains a NUL character", text)
		}
	}
	return nil
}

// withoutCredentials returns a copy of the job without the settings that a worker supplies itself. The connection to
// the master may be unencrypted, and Spark's master would store them.
func (j *Job) withoutCredentials() Job {
	out := *j
	out.Args, out.JavaOptions = slices.Clone(j.Args), slices.Clone(j.JavaOptions)
	for _, list := range [][]string{out.Args, out.JavaOptions} {
		for i, s := range list {
			list[i] = redact.StripSettings(s, true)
		}
	}
	authenticate := strings.EqualFold(j.Conf["spark.authenticate"], "true")
	strip := func(settings map[string]string) map[string]string {
		kept := map[string]string{}
		for name, value := range settings {
			if !redact.FromWorker(name, authenticate) {
				kept[name] = redact.StripSettings(value, false)
			}
		}
		return kept
	}
	out.Conf, out.Environment = strip(j.Conf), strip(j.Environment)
	return out
}

// IsPython reports whether the resource is a Python script.
func (j *Job) IsPython() bool { return strings.HasSuffix(j.Resource, ".py") }

func (j *Job) checkResource() error {
	fail := func(problem string) error { return invalidf("invalid jar or script %.200q: %s", j.Resource, problem) }
	u, err := locate(j.Resource)
	switch {
	case j.Resource == "":
		return invalidf("jar is missing")
	case err != nil:
		return fail("not a URL")
	case u.Path == "":
		return fail("the URL names no file")
	}
	if info, err := os.Stat(u.Path); u.Scheme == "file" && err == nil && info.IsDir() {
		return fail("is a directory")
	}
	if ext := path.Ext(u.Path); ext != ".jar" && ext != ".py" {
		return fail("the name must end in .jar, or in .py for a Python program")
	}
	if path.Ext(u.Path) == ".py" && !j.IsPython() {
		return fail("Spark runs a script only if its URL ends in .py")
	}
	return nil
}

// IsLocal reports whether the resource is a local path, which must then exist on the workers.
func (j *Job) IsLocal() bool {
	u, err := locate(j.Resource)
	return err == nil && (u.Scheme == "file" || u.Scheme == "local")
}

var urlScheme = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]*:`)

// locate returns a file's name as a URL (Utils.resolveURI). Without a scheme it is a path, whatever it contains.
func locate(name string) (*url.URL, error) {
	if urlScheme.MatchString(name) {
		return url.Parse(name)
	}
	abs, err := filepath.Abs(name)
	return &url.URL{Scheme: "file", OmitHost: true, Path: abs}, err
}

// fileURL is locate as text. Neither workers nor SparkSubmit accept unescaped spaces.
func fileURL(name string) string {
	if u, err := locate(name); err == nil {
		return u.String()
	}
	return name
}

// program returns the jar that the worker fetches, the main class and its arguments. A Python program has no jar,
// because SparkSubmit fetches and runs it.
func (j *Job) program() (jar, mainClass string, args []string) {
	if j.IsPython() {
		return "", sparkmsg.InProcessSubmitClass, slices.Concat(j.pythonOptions(), []string{fileURL(j.Resource)}, j.Args)
	}
	return fileURL(j.Resource), j.MainClass, j.Args
}

// notRepeated matches the properties that pythonOptions leaves out: those that rest.SparkSubmitOptions adds or that the
// JVM has already consumed, and the security settings, which the worker may complete.
var notRepeated = regexp.MustCompile(`^spark\.(master$|app\.(name|submitTime)$|driver\.\w+JavaOptions$|` +
	`authenticate|ssl\.|network\.crypto\.)`)

// fetched matches the properties that list a job's dependencies. SparkSubmit reads them only from its arguments.
var fetched = regexp.MustCompile(`^spark\.(jars(\.packages|\.repositories)?|files|archives|submit\.pyFiles)$`)

// pythonOptions returns the options of SparkSubmit. They repeat the job's properties, because SparkSubmit prefers the
// worker's spark-defaults.conf to its Java options. Secrets are not repeated: Spark's worker logs the command, and
// redacts only Java options (Utils.redactCommandLineArgs).
func (j *Job) pythonOptions() []string {
	var options []string
	p := j.properties("")
	redactor := j.redactor()
	for _, key := range slices.Sorted(maps.Keys(p)) {
		if notRepeated.MatchString(key) || p[key] == "" {
			continue
		}
		if fetched.MatchString(key) || !hasSecret(redactor, key, p[key]) {
			options = append(options, "-c", key+"="+p[key])
		}
	}
	// A SparkContext insists on this property, which Spark's worker removes from the Java options.
	if strings.EqualFold(p["spark.authenticate"], "true") {
		options = append(options, "-c", redact.SecretFromWorker)
	}
	return options
}

// hasSecret reports whether the redactor would hide part of a property. Such a property loses to the worker's default,
// so chance matches of spark.redaction.regex are ignored: in its own value, and in a location or a class such as
// /envs/tokenizer or WebIdentityTokenCredentialsProvider.
func hasSecret(redactor *redact.Redactor, key, value string) bool {
	argument := []string{key + "=" + value}
	switch {
	case key == redactionRegex:
		return false
	case path.IsAbs(value), strings.HasPrefix(value, "./"), redact.IsMetadata(key):
		return !slices.Equal(redactor.Args(argument), argument)
	}
	return redactor.Value(key, value) != value
}

// redactor returns a redactor with the job's spark.redaction.regex, which Validate has checked.
func (j *Job) redactor() *redact.Redactor {
	names, err := regexp.Compile(j.Conf[redactionRegex])
	if err != nil || names.String() == "" {
		return redact.Default
	}
	return redact.New(redact.Options{Names: names})
}

// systemProperties returns the properties that become the driver's Java options. DriverWrapper would fetch the jars and
// packages among them before SparkSubmit does, and without the worker's spark-defaults.conf.
func (j *Job) systemProperties(masterURL string) map[string]string {
	p := j.properties(masterURL)
	if j.IsPython() {
		maps.DeleteFunc(p, func(key, _ string) bool { return fetched.MatchString(key) })
	}
	return p
}

// pyFiles returns the value of spark.submit.pyFiles. The driver could not resolve a relative path.
func (j *Job) pyFiles() string {
	names := j.PyFiles
	if len(names) == 0 {
		names = strings.Split(j.Conf["spark.submit.pyFiles"], ",")
	}
	var urls []string
	for _, name := range names {
		if name != "" {
			urls = append(urls, fileURL(name))
		}
	}
	return strings.Join(urls, ",")
}

// properties returns the properties that spark-submit would send (deploy/SparkSubmit.scala).
func (j *Job) properties(masterURL string) map[string]string {
	p := map[string]string{"spark.submit.pyFiles": "", "spark.driver.supervise": "false"}
	maps.Copy(p, j.Conf)
	submitted := j.Submitted
	if submitted.IsZero() {
		submitted = time.Now()
	}
	p["spark.master"] = masterURL
	p["spark.app.name"] = j.appName()
	p["spark.app.submitTime"] = fmt.Sprint(submitted.UnixMilli())
	if j.IsPython() {
		// The driver process is SparkSubmit, which runs the program in client mode.
		p["spark.submit.deployMode"] = "client"
		p["spark.submit.pyFiles"] = j.pyFiles()
	} else {
		p["spark.submit.deployMode"] = "cluster"
		p["spark.jars"] = strings.TrimPrefix(p["spark.jars"]+","+fileURL(j.Resource), ",")
	}
	if j.Supervise {
		p["spark.driver.supervise"] = "true"
	}
	if j.Cores > 0 {
		p["spark.driver.cores"] = fmt.Sprint(j.Cores)
	}
	if j.MemoryMB > 0 {
		p["spark.driver.memory"] = fmt.Sprintf("%dm", j.MemoryMB)
	}
	if len(j.ClassPath) > 0 {
		p["spark.driver.extraClassPath"] = strings.Join(j.ClassPath, ":")
	}
	if len(j.LibraryPath) > 0 {
		p["spark.driver.extraLibraryPath"] = strings.Join(j.LibraryPath, ":")
	}
	if len(j.JavaOptions) > 0 {
		p["spark.driver.extraJavaOptions"] = joinCommand(j.JavaOptions)
	}
	return p
}

func (j *Job) appName() string {
	switch {
	case j.Name != "":
		return j.Name
	case j.Conf["spark.app.name"] != "":
		return j.Conf["spark.app.name"]
	case j.MainClass != "":
		return j.MainClass
	}
	return filepath.Base(j.Resource)
}

// Description returns the description that deploy.Client would build for the job. masterURL becomes the driver's
// spark.master. The error is an *InvalidError.
func (j *Job) Description(masterURL string) (*sparkmsg.DriverDescription, error) {
	if err := j.Validate(); err != nil {
		return nil, err
	}
	p := j.systemProperties(masterURL)
	if p["spark.rpc.askTimeout"] == "" {
		p["spark.rpc.askTimeout"] = "10s" // The driver inherits deploy.Client's default.
	}
	jar, mainClass, args := j.program()
	d := &sparkmsg.DriverDescription{JarURL: jar, Cores: 1, Mem: 1024}
	if err := applyDriverProperties(d, p); err != nil {
		return nil, err
	}
	if j.IsPython() {
		args = append(rest.SparkSubmitOptions(p), args...)
	}
	cmd := &d.Command
	*cmd = sparkmsg.Command{
		MainClass:          rest.DriverWrapperClass,
		Arguments:          append([]string{"{{WORKER_URL}}", "{{USER_JAR}}", mainClass}, args...),
		ClassPathEntries:   rest.SplitPath(p["spark.driver.extraClassPath"]),
		LibraryPathEntries: rest.SplitPath(p["spark.driver.extraLibraryPath"]),
	}
	for _, name := range slices.Sorted(maps.Keys(j.Environment)) {
		cmd.Environment = append(cmd.Environment, sparkmsg.EnvVar{Name: name, Value: j.Environment[name]})
	}
	for _, key := range slices.Sorted(maps.Keys(p)) {
		cmd.JavaOpts = append(cmd.JavaOpts, "-D"+key+"="+p[key])
	}
	cmd.JavaOpts = slices.Concat(cmd.JavaOpts,
		rest.SplitCommand(p["spark.driver.defaultJavaOptions"]), rest.SplitCommand(p["spark.driver.extraJavaOptions"]))
	return d, nil
}

// applyDriverProperties sets the driver's resources and supervision by the rules of the REST server.
func applyDriverProperties(d *sparkmsg.DriverDescription, p map[string]string) (err error) {
	if v, ok := p["spark.driver.memory"]; ok {
		d.Mem, err = rest.ParseMemoryMB(v)
		if err != nil || d.Mem < 1 {
			return invalidf("invalid spark.driver.memory %.40q: use at least 1 MiB, such as 512m or 2g; "+
				"a number without a unit counts bytes", v)
		}
	}
	if v, ok := p["spark.driver.cores"]; ok {
		cores, err := strconv.ParseInt(v, 10, 32)
		if err != nil || cores < 1 {
			return invalidf("invalid spark.driver.cores %.40q: not a positive number", v)
		}
		d.Cores = int32(cores)
	}
	supervise := strings.ToLower(p["spark.driver.supervise"])
	if supervise != "true" && supervise != "false" {
		return invalidf("invalid spark.driver.supervise %.40q: neither true nor false", supervise)
	}
	d.Supervise = supervise == "true"
	d.ResourceReqs, err = rest.ResourceRequirements(p)
	if err != nil {
		return invalidf("invalid driver resources: %v", err)
	}
	return nil
}

// createRequest is a CreateSubmissionRequest (deploy/rest/SubmitRestProtocolRequest.scala).
type createRequest struct {
	Action               string            `json:"action"`
	AppArgs              []string          `json:"appArgs"`
	AppResource          string            `json:"appResource"`
	ClientSparkVersion   string            `json:"clientSparkVersion"`
	EnvironmentVariables map[string]string `json:"environmentVariables"`
	MainClass            string            `json:"mainClass"`
	SparkProperties      map[string]string `json:"sparkProperties"`
}

// request returns the message that RestSubmissionClient would build for the job. The server rejects null fields.
func (j *Job) request(masterURL, version string) *createRequest {
	jar, mainClass, args := j.program()
	r := &createRequest{
		Action: "CreateSubmissionRequest", AppArgs: append([]string{}, args...), AppResource: jar, MainClass: mainClass,
		ClientSparkVersion:   version,
		EnvironmentVariables: map[string]string{},
		SparkProperties:      j.systemProperties(masterURL),
	}
	maps.Copy(r.EnvironmentVariables, j.Environment)
	return r
}

// joinCommand is the inverse of rest.SplitCommand.
func joinCommand(words []string) string {
	quoted := slices.Clone(words)
	for i, word := range words {
		if word == "" || strings.ContainsAny(word, " \t\r\n\"'") {
			quoted[i] = `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(word) + `"`
		}
	}
	return strings.Join(quoted, " ")
}
