package sparkmsg

import "raftmaster/transport/spark/javaser"

// Bind replaces Graph with one built from the typed fields for the given wire version. A description created in Go must
// be bound before MarshalPayload.
func (d *ApplicationDescription) Bind(version WireVersion) error {
	unbound := *d
	unbound.Graph = nil
	graph, err := buildGraph(version, "ApplicationDescription", &unbound)
	if err == nil {
		d.Graph = graph
	}
	return err
}

// Bind replaces Graph with one built from the typed fields for the given wire version. A description created in Go must
// be bound before MarshalPayload.
func (d *DriverDescription) Bind(version WireVersion) error {
	unbound := *d
	unbound.Graph = nil
	graph, err := buildGraph(version, "DriverDescription", &unbound)
	if err == nil {
		d.Graph = graph
	}
	return err
}

// uriClass is java.net.URI, a JDK class that is not in the catalogues.
var uriClass = javaser.NewClass("java.net.URI", -0x53fe87d1bc61b655, javaser.FlagSerializable|javaser.FlagWriteMethod,
	[]javaser.Field{{Type: 'L', Name: "string", Signature: &javaser.String{Value: "Ljava/lang/String;"}}}, nil)

func uri(s string) javaser.Node {
	return &javaser.Object{Class: uriClass, Fields: []javaser.Value{javaser.Str(s)}}
}

func (d *ApplicationDescription) build(b *builder) javaser.Node {
	if d.Graph != nil {
		return d.Graph
	}
	f, p := b.tagged(d).ref("eventLogDir", buildOption(b, d.EventLogDir, uri)), &d.DefaultProfile
	if b.cat.version.NamesProfiles() {
		return f.ref("defaultProfile", p.build(b)).node()
	}
	legacy := legacyProfile{MemoryMB: p.MemoryPerExecutorMB(), Cores: p.CoresPerExecutor()}
	for _, r := range p.ExecutorResources {
		if r.ResourceName != "cores" && r.ResourceName != "memory" {
			legacy.Resources = append(legacy.Resources,
				ResourceRequirement{ResourceName: r.ResourceName, Amount: int32(r.Amount), NumParts: 1})
		}
	}
	return f.tagged(&legacy).node()
}

func (d *DriverDescription) build(b *builder) javaser.Node {
	if d.Graph != nil {
		return d.Graph
	}
	return b.tagged(d).node()
}

func (c *Command) build(b *builder) javaser.Node {
	if len(c.Unread) > 0 {
		b.fail("Command has unread fields but no graph")
		return nil
	}
	env := make([]pair, len(c.Environment))
	for i, e := range c.Environment {
		env[i] = pair{text(e.Name), text(e.Value)}
	}
	return b.tagged(c).ref("environment", b.mapOf(env)).node()
}

// build returns the profile's original graph, or builds one with Spark's cached fields unset.
func (p *ResourceProfile) build(b *builder) javaser.Node {
	if p.Graph != nil {
		return p.Graph
	}
	class := "org.apache.spark.resource.ResourceProfile"
	if p.TaskOnly {
		class = "org.apache.spark.resource.TaskResourceProfile"
	}
	return b.object(class).tagged(p).ref("_executorResourceSlotsPerAddr", b.none()).
		ref("_limitingResource", b.none()).ref("_maxTasksPerExecutor", b.none()).node()
}
