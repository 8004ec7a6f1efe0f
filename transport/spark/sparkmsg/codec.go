package sparkmsg

import (
	"iter"
	"reflect"
	"strings"
	"sync"
	"time"

	"raftmaster/transport/spark/javaser"
)

// This file converts between structs and Java objects by the structs' tags, which name the Java fields. The Go type of
// a field selects its Scala type; see record.field. An option may follow the name:
const (
	optional = "optional" // some wire versions lack the field
	nullable = "null"     // "" is written as null
	asArray  = "array"    // the slice is an Array instead of a Seq
	asMap    = "map"      // the slice is a Map, keyed by the first field of its elements
)

// Prefixes of Spark's class names.
const (
	deployMessages   = "org.apache.spark.deploy.DeployMessages$"
	executorMessages = "org.apache.spark.scheduler.cluster.CoarseGrainedClusterMessages$"
	storageMessages  = "org.apache.spark.storage.BlockManagerMessages$"
	masterPackage    = "org.apache.spark.deploy.master."
)

// classOf and typeOf map between the structs and their classes.
var classOf, typeOf = indexClasses(map[string][]any{
	deployMessages: {
		RegisterWorker{}, RegisteredWorker{}, RegisterWorkerFailed{}, MasterInStandby{}, Heartbeat{}, ReconnectWorker{},
		WorkerLatestState{}, LaunchExecutor{}, KillExecutor{}, ApplicationFinished{}, ExecutorStateChanged{},
		LaunchDriver{}, KillDriver{}, DriverStateChanged{}, WorkerDecommissioning{}, DecommissionWorker{},
		MasterChanged{}, WorkerSchedulerStateResponse{}, WorkerExecutorStateResponse{}, WorkerDriverStateResponse{},

		RegisterApplication{}, RegisteredApplication{}, ExecutorAdded{}, ExecutorUpdated{}, ApplicationRemoved{},
		WorkerRemoved{}, UnregisterApplication{}, MasterChangeAcknowledged{}, RequestExecutors{}, KillExecutors{},

		RequestSubmitDriver{}, SubmitDriverResponse{}, RequestKillDriver{}, KillDriverResponse{}, RequestDriverStatus{},
		DriverStatusResponse{}, RequestKillAllDrivers{}, KillAllDriversResponse{},
		RequestClearCompletedDriversAndApps{}, RequestReadyz{}, RequestMasterState{}, MasterStateResponse{},
	},
	executorMessages: {
		RetrieveSparkAppConfig{}, SparkAppConfig{}, RegisterExecutor{}, LaunchedExecutor{}, RemoveExecutor{},
		StopExecutor{}, DecommissionExecutor{}, ExecutorDecommissioning{},
	},
	storageMessages:                   {RegisterBlockManager{}, TriggerThreadDump{}},
	blockManagerIDClass:               {RegisteredBlockManager{}},
	masterPackage:                     {WorkerInfo{}, ApplicationInfo{}, DriverInfo{}},
	masterPackage + "MasterMessages$": {RevokedLeadership{}},

	"org.apache.spark.deploy.":   {ApplicationDescription{}, DriverDescription{}, Command{}, ExecutorDescription{}},
	"org.apache.spark.resource.": {ExecutorResourceRequest{}, TaskResourceRequest{}, ResourceRequirement{}},
	"org.apache.spark.":          {HeartbeatResponse{}},
	"org.apache.spark.Heartbeat": {ExecutorHeartbeat{}},

	"org.apache.spark.rpc.netty.":                     {RpcFailure{}},
	"org.apache.spark.rpc.netty.RpcEndpointVerifier$": {CheckExistence{}},
	"java.lang.": {Boolean{}},
})

// indexClasses takes structs by their class name, or by its prefix if the rest is the name of the struct. The class
// name of a Scala case object ends in "$".
func indexClasses(structs map[string][]any) (map[reflect.Type]string, map[string]reflect.Type) {
	classes, types := map[reflect.Type]string{}, map[string]reflect.Type{}
	for prefix, list := range structs {
		for _, s := range list {
			t, class := reflect.TypeOf(s), prefix
			if strings.HasSuffix(prefix, ".") || strings.HasSuffix(prefix, "$") {
				class += t.Name()
			}
			if isCaseObject(t) {
				class += "$"
			}
			classes[t], types[class] = class, t
		}
	}
	return classes, types
}

// isCaseObject reports whether a struct holds no data.
func isCaseObject(t reflect.Type) bool { return t.Size() == 0 }

// A struct with fields that tags cannot describe implements customReader, customBuilder or both. Its methods call
// record.tagged and builder.tagged for the other fields.
type (
	customReader  interface{ read(record) }
	customBuilder interface{ build(*builder) javaser.Node }
)

// taggedField is a field of a struct, with the parts of its tag.
type taggedField struct {
	name, option string
	value        reflect.Value
}

// parsedTags caches the results of tagsOf, because parsing tags would slow down every message.
var parsedTags sync.Map

// tagsOf returns the names and options of all fields of a struct type.
func tagsOf(t reflect.Type) []taggedField {
	if cached, ok := parsedTags.Load(t); ok {
		return cached.([]taggedField)
	}
	tags := make([]taggedField, t.NumField())
	for i := range tags {
		tags[i].name, tags[i].option, _ = strings.Cut(t.Field(i).Tag.Get("spark"), ",")
	}
	parsedTags.Store(t, tags)
	return tags
}

// taggedFields iterates over the tagged fields of the struct that p points to.
func taggedFields(p any) iter.Seq[taggedField] {
	return func(yield func(taggedField) bool) {
		v := reflect.ValueOf(p).Elem()
		for i, f := range tagsOf(v.Type()) {
			f.value = v.Field(i)
			if f.name != "" && !yield(f) {
				return
			}
		}
	}
}

// read reads the object into the struct that p points to.
func (r record) read(p any) {
	if custom, ok := p.(customReader); ok {
		custom.read(r)
	} else {
		r.tagged(p)
	}
}

// tagged reads the tagged fields of the struct that p points to.
func (r record) tagged(p any) {
	for f := range taggedFields(p) {
		if f.option != optional || r.has(f.name) {
			r.field(f)
		}
	}
}

// field reads one field. It is the inverse of builder.field.
func (r record) field(f taggedField) {
	switch p := f.value.Addr().Interface().(type) {
	case *bool:
		*p = r.value(f.name, 'Z').Bool()
	case *int32:
		*p = r.i32(f.name)
	case *int64:
		*p = r.value(f.name, 'J').Long()
	case *float64:
		*p = r.value(f.name, 'D').Double()
	case *string:
		*p = r.str(f.name)
	case *[]string:
		*p = r.strings(f.name)
	case **string:
		*p = readOption(r, f.name, r.asString)
	case **int32:
		*p = readOption(r, f.name, r.integer)
	case *[]byte:
		*p = r.optBytes(f.name)
	case *time.Time:
		*p = r.date(f.name)
	case *Address:
		*p = required(r, f.name, r.address(f.name))
	case *EndpointRef:
		*p = required(r, f.name, r.optRef(f.name))
	case **EndpointRef:
		*p = r.optRef(f.name)
	case *ExecutorState:
		*p = ExecutorState(r.enumValue(f.name, r.node(f.name), executorStateClass, int32(executorStates)))
	case *RecoveryState:
		*p = RecoveryState(r.enumValue(f.name, r.node(f.name), recoveryStateClass, int32(recoveryStates)))
	case *DriverState:
		*p = r.driverState(f.name, r.node(f.name))
	case **DriverState:
		*p = readOption(r, f.name, r.driverState)
	case **Exception:
		*p = r.exception(f.name)
	case *[]ResourceInformation:
		*p = r.resources(f.name)
	case *[]StringPair:
		*p = r.stringPairs(f.name)
	default:
		if f.value.Kind() == reflect.Slice {
			r.elements(f.name, r.collection(f), f.value)
		} else {
			r.nested(f.name, r.node(f.name), f.value)
		}
	}
}

// collection returns the objects in the Seq, Array or Map of a field.
func (r record) collection(f taggedField) []javaser.Node {
	switch f.option {
	case asArray:
		return r.array(f.name)
	case asMap:
		return values(r.pairs(f.name))
	}
	return r.seq(f.name)
}

// elements reads objects into an empty slice of structs.
func (r record) elements(field string, objects []javaser.Node, slice reflect.Value) {
	for i := 0; i < len(objects) && r.st.err == nil; i++ {
		slice.Grow(1)
		slice.SetLen(i + 1)
		r.nested(field, objects[i], slice.Index(i))
	}
}

// nested reads an object, which must not be null, into a struct or a pointer to one.
func (r record) nested(field string, n javaser.Node, v reflect.Value) {
	if o, ok := r.asObject(field, n, false); ok {
		if v.Kind() == reflect.Pointer {
			v.Set(reflect.New(v.Type().Elem()))
		}
		o.read(reflect.Indirect(v).Addr().Interface())
	}
}

// build returns the object graph of the struct that p points to.
func (b *builder) build(p any) javaser.Node {
	if custom, ok := p.(customBuilder); ok {
		return custom.build(b)
	}
	t := reflect.TypeOf(p)
	switch {
	case t.Kind() != reflect.Pointer || classOf[t.Elem()] == "":
		b.fail("unknown message type")
		return nil
	case isCaseObject(t.Elem()):
		return b.module(classOf[t.Elem()])
	}
	return b.tagged(p).node()
}

// tagged returns a new object with the tagged fields of the struct that p points to.
func (b *builder) tagged(p any) fields { return b.object(classOf[reflect.TypeOf(p).Elem()]).tagged(p) }

// tagged sets the tagged fields of the struct that p points to.
func (f fields) tagged(p any) fields {
	for t := range taggedFields(p) {
		if t.option != optional || f.has(t.name) {
			f.set(t.name, f.b.field(t))
		}
	}
	return f
}

// field builds the value of one field.
func (b *builder) field(f taggedField) (v javaser.Value) {
	switch p := f.value.Addr().Interface().(type) {
	case *bool:
		v = javaser.Bool(*p)
	case *int32:
		v = javaser.Int(*p)
	case *int64:
		v = javaser.Long(*p)
	case *float64:
		v = javaser.Double(*p)
	case *string:
		if *p != "" || f.option != nullable {
			v = javaser.Str(*p)
		}
	case *[]string:
		v.Ref = b.strings(*p)
	case **string:
		v.Ref = buildOption(b, *p, text)
	case **int32:
		v.Ref = buildOption(b, *p, b.integer)
	case *[]byte:
		v.Ref = b.optBytes(*p)
	case *time.Time:
		v.Ref = b.date(*p)
	case *Address:
		v.Ref = b.address(*p)
	case *EndpointRef:
		v.Ref = b.endpointRef(*p)
	case **EndpointRef:
		if *p != nil {
			v.Ref = b.endpointRef(**p)
		}
	case *ExecutorState:
		v.Ref = b.executorState(*p)
	case *RecoveryState:
		v.Ref = b.recoveryState(*p)
	case *DriverState:
		v.Ref = b.driverState(*p)
	case **DriverState:
		v.Ref = buildOption(b, *p, b.driverState)
	case **Exception:
		v.Ref = buildOption(b, *p, b.exception)
	case *[]ResourceInformation:
		v.Ref = b.resources(*p, nil)
	case *[]StringPair:
		v.Ref = b.stringMap(*p)
	default:
		v.Ref = b.nested(f)
	}
	return v
}

// nested builds a field that holds a struct, a pointer to one or a slice of them.
func (b *builder) nested(f taggedField) javaser.Node {
	switch v := reflect.Indirect(f.value); v.Kind() {
	case reflect.Invalid:
		b.fail("missing " + f.value.Type().Elem().Name())
		return nil
	case reflect.Struct:
		return b.build(v.Addr().Interface())
	}
	var entries []pair
	for _, element := range f.value.Seq2() {
		e := pair{value: b.build(element.Addr().Interface())}
		if f.option == asMap {
			e.key = text(element.Field(0).String())
		}
		entries = append(entries, e)
	}
	switch f.option {
	case asArray:
		return b.array("[Ljava.lang.Object;", values(entries))
	case asMap:
		return b.mapOf(entries)
	}
	return b.list(values(entries))
}
