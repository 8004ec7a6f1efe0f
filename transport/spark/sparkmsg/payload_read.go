package sparkmsg

import (
	"math"

	"raftmaster/transport/spark/javaser"
)

// The payload classes. The receiver casts to them, so an object of another class is invalid even if its fields match.
const (
	applicationDescriptionClass = "org.apache.spark.deploy.ApplicationDescription"
	driverDescriptionClass      = "org.apache.spark.deploy.DriverDescription"
)

func (d *ApplicationDescription) read(r record) {
	r.mustBe(applicationDescriptionClass)
	r.tagged(d)
	d.Graph = r.o
	if n, ok := r.option("eventLogDir"); ok {
		if uri, ok := r.asObject("eventLogDir", n, false); ok {
			d.EventLogDir = new(uri.str("string"))
		}
	}
	if r.has("memoryPerExecutorMB") { // before Spark 3.4
		d.DefaultProfile = readLegacyProfile(r)
	} else if o, ok := r.object("defaultProfile"); ok {
		d.DefaultProfile.read(o)
	}
}

// legacyProfile holds the fields that ApplicationDescription has in place of a profile before Spark 3.4.
type legacyProfile struct {
	MemoryMB  int32                 `spark:"memoryPerExecutorMB"`
	Cores     *int32                `spark:"coresPerExecutor"`
	Resources []ResourceRequirement `spark:"resourceReqsPerExecutor"`
}

// readLegacyProfile builds a profile from the application's own resource fields, as used before Spark 3.4.
func readLegacyProfile(r record) (p ResourceProfile) {
	add := func(name string, amount int32) {
		p.ExecutorResources = append(p.ExecutorResources,
			ExecutorResourceRequest{ResourceName: name, Amount: int64(amount)})
	}
	var legacy legacyProfile
	r.tagged(&legacy)
	add("memory", legacy.MemoryMB)
	if legacy.Cores != nil {
		add("cores", *legacy.Cores)
	}
	for _, req := range legacy.Resources {
		add(req.ResourceName, req.Amount)
	}
	return p
}

func (p *ResourceProfile) read(r record) {
	r.tagged(p)
	p.TaskOnly = r.o.Class.Name == "org.apache.spark.resource.TaskResourceProfile"
	p.Graph = r.o
}

func (req *ExecutorResourceRequest) read(r record) {
	r.tagged(req)
	if req.Amount < 0 || req.Amount > math.MaxInt32 {
		r.fail("amount", "is out of range")
	}
}

func (d *DriverDescription) read(r record) {
	r.mustBe(driverDescriptionClass)
	r.tagged(d)
	d.Graph = r.o
}

// read does not use the tags: a Command is forwarded unchanged, so a collection of an unknown class is not an error.
func (c *Command) read(r record) {
	c.MainClass = r.str("mainClass")
	list := func(field string) []string {
		items, reason := readSeq(r.node(field))
		if reason != "" {
			c.Unread = append(c.Unread, field)
			return nil
		}
		if !r.spend(field, len(items)) {
			return nil
		}
		return r.asStrings(field, items)
	}
	c.Arguments = list("arguments")
	c.ClassPathEntries = list("classPathEntries")
	c.LibraryPathEntries = list("libraryPathEntries")
	c.JavaOpts = list("javaOpts")
	entries, reason := readMap(r.node("environment"))
	if reason != "" {
		c.Unread = append(c.Unread, "environment")
	}
	if r.spend("environment", len(entries)) {
		for _, e := range entries {
			c.Environment = append(c.Environment,
				EnvVar{Name: r.asString("environment", e.key), Value: r.asString("environment", e.value)})
		}
	}
}

// MarshalPayload encodes Graph as a Java stream of at most MaxPayload bytes. It returns ErrNoGraph if Graph is nil.
func (d *ApplicationDescription) MarshalPayload() ([]byte, error) { return marshalPayload(d.Graph) }

// MarshalPayload encodes Graph as a Java stream of at most MaxPayload bytes. It returns ErrNoGraph if Graph is nil.
func (d *DriverDescription) MarshalPayload() ([]byte, error) { return marshalPayload(d.Graph) }

// MarshalPayload encodes Graph as a Java stream of at most MaxPayload bytes. It returns ErrNoGraph if Graph is nil.
func (e *Exception) MarshalPayload() ([]byte, error) { return marshalPayload(e.Graph) }

func marshalPayload(graph *javaser.Object) ([]byte, error) {
	if graph == nil {
		return nil, ErrNoGraph
	}
	out, err := javaser.Encode(graph, limits)
	if err != nil {
		return nil, err
	}
	if len(out) > MaxPayload {
		return nil, &PayloadTooLargeError{Class: graph.Class.Name, Size: len(out)}
	}
	return out, nil
}

// ParseApplicationDescription is the inverse of MarshalPayload.
func ParseApplicationDescription(payload []byte) (*ApplicationDescription, error) {
	root, err := parsePayload(payload, applicationDescriptionClass)
	if err != nil {
		return nil, err
	}
	return readRoot[*ApplicationDescription](root, 1)
}

// ParseDriverDescription is the inverse of MarshalPayload.
func ParseDriverDescription(payload []byte) (*DriverDescription, error) {
	root, err := parsePayload(payload, driverDescriptionClass)
	if err != nil {
		return nil, err
	}
	return readRoot[*DriverDescription](root, 1)
}

// ParseException is the inverse of MarshalPayload, except that it sets only Graph.
func ParseException(payload []byte) (*Exception, error) {
	root, _, err := decodeGraph(payload, limits)
	o, ok := root.(*javaser.Object)
	if err == nil && !ok {
		err = &UnknownClassError{Class: className(root)}
	}
	return &Exception{Graph: o}, err
}

// PayloadWireVersions returns the wire versions whose workers can deserialize a payload from MarshalPayload.
func PayloadWireVersions(payload []byte) (WireVersionSet, error) {
	_, versions, err := decodeGraph(payload, limits)
	return versions, err
}

// parsePayload decodes the graph of a payload, whose root must have the given class.
func parsePayload(payload []byte, class string) (*javaser.Object, error) {
	if len(payload) > MaxPayload {
		return nil, &PayloadTooLargeError{Class: class, Size: len(payload)}
	}
	root, _, err := decodeGraph(payload, limits)
	if err != nil {
		return nil, err
	}
	o, ok := root.(*javaser.Object)
	if !ok || o.Class.Name != class {
		return nil, &UnknownClassError{Class: className(root)}
	}
	return o, nil
}
