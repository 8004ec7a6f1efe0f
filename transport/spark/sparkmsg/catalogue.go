package sparkmsg

import (
	"embed"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"raftmaster/transport/spark/javaser"
)

//go:embed catalogue/*.json
var catalogueFiles embed.FS

// jsonClass is one class in a catalogue file. A class that the release lacks is null or has Err set.
type jsonClass struct {
	SUID   string      `json:"suid"` // hexadecimal
	Flags  byte        `json:"flags"`
	Fields [][2]string `json:"fields"` // type signature, name; in wire order
	Super  string      `json:"super"`
	Err    string      `json:"err"`
}

// catalogue holds the descriptors of one wire version and the graphs precomputed from them.
type catalogue struct {
	version WireVersion
	classes map[string]*javaser.Class
	enums   enumTemplates
}

// catalogues holds all known class descriptors. It is immutable once loaded.
type catalogues struct {
	of    [wireEnd]*catalogue
	known *javaser.Registry
	// versions maps a descriptor, including its superclasses, to the wire versions that have it.
	versions map[*javaser.Class]WireVersionSet
}

// loadCatalogues parses the embedded files on first use. They are part of the program, so an invalid one panics.
var loadCatalogues = sync.OnceValue(func() *catalogues {
	all := &catalogues{known: javaser.NewRegistry(), versions: make(map[*javaser.Class]WireVersionSet)}
	signatures := make(map[string]*javaser.String)
	for version := WireA; version < wireEnd; version++ {
		raw, err := catalogueFiles.ReadFile("catalogue/" + version.String() + ".json")
		if err != nil {
			panic(err)
		}
		var file map[string]*jsonClass
		if err := json.Unmarshal(raw, &file); err != nil {
			panic(fmt.Errorf("sparkmsg: catalogue %s: %w", version, err))
		}
		l := loader{
			all:        all,
			file:       file,
			signatures: signatures,
			cat:        &catalogue{version: version, classes: make(map[string]*javaser.Class)},
		}
		for name := range file {
			l.class(name)
		}
		for name := range arrayClasses {
			l.array(name)
		}
		l.cat.enums = newEnumTemplates(l.cat)
		all.of[version] = l.cat
	}
	all.versions[all.known.Intern(oldWrappedArray())] = SetOf(WireA)
	return all
})

// oldWrappedArray returns the descriptor of an array-backed Seq in Scala 2.12.10, with which Spark 3.1 is built. It is
// the only class in messages that differs from catalogue A. A command holds one if it has an extra class path.
func oldWrappedArray() *javaser.Class {
	return javaser.NewClass("scala.collection.mutable.WrappedArray$ofRef", 1028182004549731694,
		javaser.FlagSerializable, []javaser.Field{
			{Type: 'Z', Name: "bitmap$0"},
			{Type: '[', Name: "array", Signature: &javaser.String{Value: "[Ljava/lang/Object;"}},
			{Type: 'L', Name: "elemTag", Signature: &javaser.String{Value: "Lscala/reflect/ClassTag;"}},
		}, nil)
}

// arrayClasses maps the array classes that messages need to their serialVersionUIDs, which depend only on the element
// type.
var arrayClasses = map[string]uint64{
	"[Ljava.lang.String;":            0xadd256e7e91d7b47,
	"[Ljava.lang.Object;":            0x90ce589f1073296c,
	"[Ljava.lang.StackTraceElement;": 0x02462a3c3cfd2239,
	"[Lscala.Tuple2;":                0x2ecc00dfd14fd7c0,
	"[B":                             0xacf317f8060854e0,
}

type loader struct {
	all        *catalogues
	file       map[string]*jsonClass
	signatures map[string]*javaser.String
	cat        *catalogue
}

// class interns the named class and its superclasses. It returns nil if the release lacks the class.
func (l *loader) class(name string) *javaser.Class {
	if c := l.cat.classes[name]; c != nil {
		return c
	}
	j := l.file[name]
	if j == nil || j.Err != "" {
		return nil
	}
	suid, err := strconv.ParseUint(j.SUID, 16, 64)
	if err != nil {
		panic(fmt.Errorf("sparkmsg: catalogue %s: %s: %w", l.cat.version, name, err))
	}
	var super *javaser.Class
	if j.Super != "" {
		super = l.class(j.Super)
		if super == nil {
			panic(fmt.Sprintf("sparkmsg: catalogue %s: %s lacks its superclass %s", l.cat.version, name, j.Super))
		}
	}
	fields := make([]javaser.Field, len(j.Fields))
	for i, f := range j.Fields {
		fields[i] = javaser.Field{Type: f[0][0], Name: f[1]}
		if c := f[0][0]; c == 'L' || c == '[' {
			fields[i].Signature = l.signature(f[0])
		}
	}
	return l.add(javaser.NewClass(name, int64(suid), j.Flags, fields, super))
}

func (l *loader) array(name string) {
	l.add(javaser.NewClass(name, int64(arrayClasses[name]), javaser.FlagSerializable, nil, nil))
}

func (l *loader) add(c *javaser.Class) *javaser.Class {
	c = l.all.known.Intern(c)
	l.cat.classes[c.Name] = c
	l.all.versions[c] |= SetOf(l.cat.version)
	return c
}

func (l *loader) signature(text string) *javaser.String {
	s := l.signatures[text]
	if s == nil {
		s = &javaser.String{Value: text}
		l.signatures[text] = s
	}
	return s
}

// identify returns the wire versions that match all descriptors. It ignores classes that are in no catalogue, and JDK
// classes, which vary between Java versions (StackTraceElement gained fields in Java 9). It also ignores the
// classes of Spark's recovery store, which no peer of a master loads and which a vendor's build may have changed.
func (all *catalogues) identify(classes []*javaser.Class) (WireVersionSet, error) {
	left := AllWireVersions
	for _, c := range classes {
		ofJava := strings.HasPrefix(c.Name, "java.") || strings.HasPrefix(c.Name, "[")
		ofRecoveryStore := strings.HasPrefix(c.Name, masterPackage) && strings.HasSuffix(c.Name, "Info")
		if ofJava || ofRecoveryStore {
			continue
		}
		versions, ok := all.versions[c]
		if !ok && !all.known.Known(c.Name) {
			continue
		}
		if left.Intersect(versions).IsEmpty() {
			return 0, &IncompatibleClassError{Class: c.Name, WireVersions: left}
		}
		left = left.Intersect(versions)
	}
	return left, nil
}
