package leader

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

const (
	sparkScheme     = "spark://"
	appNameProperty = "spark.app.name="
	// Both deploy/Client.scala and the REST gateway pass spark.* properties to a driver as Java options.
	masterProperty = "spark.master="
	// releaseOption names the driver's Spark release, which an RPC submission does not reveal otherwise.
	releaseOption = "-D" + sparkmsg.ReleaseProperty + "="
)

// submitCommand validates a submission and builds its command, without a Meta. It may modify req.Desc.
func (c *Config) submitCommand(req DriverRequest, log *logger) (cmd fsm.SubmitDriver, err error) {
	desc := req.Desc
	if desc == nil {
		return cmd, errors.New("driver description is missing")
	}
	if desc.Mem == 0 {
		return cmd, errors.New("driver memory is 0 MiB: a number without a unit means bytes; use a value such " +
			"as 512m or 2g")
	}
	if c.AllowJar != nil && !c.AllowJar(desc.JarURL) {
		return cmd, errors.New("the application jar matches none of spark.master.rest.allowedAppResourcePatterns")
	}
	if req.encoded == nil { // encodeDescription has not seen it.
		desc = c.Redactor.StripDriver(desc)
		req.Desc = desc
	}
	if desc.Graph != nil { // The description came from the wire.
		if err := req.inspectEncoding(); err != nil {
			return cmd, err
		}
	}
	if req.WireVersions.IsEmpty() {
		return cmd, errors.New("no supported Spark release can run this driver")
	}
	program := desc.Program()
	cmd = fsm.SubmitDriver{
		Cores: int(desc.Cores), MemoryMB: int(desc.Mem), Supervise: desc.Supervise,
		Name: c.redacted(program.Name), User: c.redacted(program.User),
		MainClass: c.redacted(program.MainClass), JarURL: c.redacted(program.URL),
		WireVersions: fsm.WireVersionSet(req.WireVersions),
		Release:      req.Release, IDPattern: c.DriverIDPattern, Source: req.Source,
	}
	for _, res := range desc.ResourceReqs {
		cmd.ResourceReqs = append(cmd.ResourceReqs, fsm.ResourceAmount{Name: res.ResourceName, Amount: int(res.Amount)})
	}
	cmd.Payload, err = c.payloadWithAllMasters(req, log)
	return cmd, err
}

// inspectEncoding narrows the request's wire versions and release to what the encoded description shows, which takes
// precedence over the caller's assumption.
func (req *DriverRequest) inspectEncoding() error {
	if req.encoded == nil {
		req.encoded = encodeDriver(req.Desc)
	}
	if req.encoded.err != nil {
		return req.encoded.err
	}
	req.WireVersions = req.encoded.versions.Intersect(req.WireVersions)
	if req.WireVersions.IsEmpty() {
		req.WireVersions = req.encoded.versions
	}
	for _, opt := range req.Desc.Command.JavaOpts {
		if release, ok := strings.CutPrefix(opt, releaseOption); ok {
			req.WireVersions = sparkmsg.WireVersionsForNumber(release).Intersect(req.WireVersions)
			if req.WireVersions.IsEmpty() {
				return fmt.Errorf("%s=%.40q does not match the client: use a release such as 4.3.0, or omit "+
					"the property",
					sparkmsg.ReleaseProperty, release)
			}
			req.Release = sparkmsg.ReleaseName(release, req.WireVersions)
			break
		}
	}
	return nil
}

// payloadWithAllMasters encodes the description with all masters in spark.master. A driver outlives the leader that
// launched it, so it must know every master, even if its submitter did not (S12).
func (c *Config) payloadWithAllMasters(req DriverRequest, log *logger) ([]byte, error) {
	cmd := &req.Desc.Command
	opts := c.withAllMasters(cmd.JavaOpts, "-D"+masterProperty)
	args := cmd.Arguments
	if sparkmsg.IsSparkSubmit(req.Desc.Program().MainClass) { // Its arguments override the Java options.
		args = c.withAllMasters(args, masterProperty)
	}
	if req.encoded != nil && slices.Equal(opts, cmd.JavaOpts) && slices.Equal(args, cmd.Arguments) {
		return req.encoded.payload, nil
	}
	cmd.JavaOpts = opts
	cmd.Arguments = args
	err := req.Desc.Bind(req.WireVersions.Lowest())
	switch {
	case err == nil:
		return req.Desc.MarshalPayload()
	// The description holds objects that only its own release can read, so it is stored unchanged.
	case req.encoded != nil:
		log.WarnThrottled("failed to add all masters to a driver's spark.master", "error", err)
		return req.encoded.payload, nil
	}
	return nil, err
}

// withAllMasters returns a copy of words in which each master URL that follows the prefix is completed.
func (c *Config) withAllMasters(words []string, prefix string) []string {
	words = slices.Clone(words)
	for i, word := range words {
		if url, ok := strings.CutPrefix(word, prefix); ok {
			if full, ok := completeMasters(url, c.Masters); ok {
				words[i] = prefix + full
			}
		}
	}
	return words
}

// completeMasters adds the missing masters to a master URL. It returns false if the URL lists all masters or none. In
// the latter case the submitter uses other names, which may be the only ones that work where the driver runs.
func completeMasters(url string, masters []sparkmsg.Address) (string, bool) {
	rest, ok := strings.CutPrefix(url, sparkScheme)
	if !ok {
		return "", false
	}
	listed := strings.Split(rest, ",")
	var all, missing []string
	for _, master := range masters {
		name := master.String()
		all = append(all, name)
		if !slices.ContainsFunc(listed, func(s string) bool { return strings.EqualFold(strings.TrimSpace(s), name) }) {
			missing = append(missing, name)
		}
	}
	if len(missing) == 0 || len(missing) == len(all) {
		return "", false
	}
	listed = append(listed, missing...)
	if len(listed) == len(all) {
		listed = all // The URL names no other hosts, so use the cluster's order.
	}
	return sparkScheme + strings.Join(listed, ","), true
}

// setAppName sets spark.app.name in the Java options and in SparkSubmit's arguments, as Spark 4 does (B-206). On error
// desc is unchanged.
func setAppName(desc *sparkmsg.DriverDescription, name string, version sparkmsg.WireVersion) error {
	original := desc.Command
	cmd := &desc.Command
	property := appNameProperty + name
	cmd.JavaOpts = slices.DeleteFunc(slices.Clone(cmd.JavaOpts), func(opt string) bool {
		return strings.HasPrefix(opt, "-D"+appNameProperty)
	})
	cmd.JavaOpts = append(cmd.JavaOpts, "-D"+property)
	args := slices.Clone(cmd.Arguments)
	if len(args) > sparkmsg.MainClassArg && sparkmsg.IsSparkSubmit(args[sparkmsg.MainClassArg]) {
		if value := sparkmsg.MainClassArg + 2; len(args) > value && strings.HasPrefix(args[value], appNameProperty) {
			args[value] = property
		} else {
			args = slices.Insert(args, sparkmsg.MainClassArg+1, "-c", property)
		}
		cmd.Arguments = args
	}
	err := desc.Bind(version)
	if err != nil {
		*cmd = original
	}
	return err
}

// driverDescription returns a driver's description, packed, in an encoding that the worker can read. One that arrived
// over RPC is usually readable as it is; one from the REST gateway may have to be encoded anew.
func (r *launcher) driverDescription(e *fsm.LaunchDriver, v sparkmsg.WireVersion) (*sparkmsg.DriverDescription, error) {
	desc, err := sparkmsg.ParseDriverDescription(e.Payload)
	if err != nil {
		return nil, err
	}
	r.cfg.Redactor.RestoreDriver(desc)
	if r.cfg.UseDriverIDAsAppName {
		if err := setAppName(desc, e.DriverID, v); err != nil {
			r.log.Warn("failed to use driver ID as application name", "driver_id", e.DriverID, "error", err)
		}
	}
	encoded := encodeDriver(desc)
	if encoded.err == nil && v != sparkmsg.WireUnknown && !encoded.versions.Has(v) {
		if err := desc.Bind(v); err != nil {
			return nil, err
		}
		encoded = encodeDriver(desc)
	}
	return desc.Pack(encoded.payload), encoded.err
}
