package masterui

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// object is a JSON object of the OpenAPI document.
type object = map[string]any

// parseSources parses the Go files of a directory, without tests.
func parseSources(t *testing.T, fset *token.FileSet, dir string) (files []*ast.File) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	require.NoError(t, err)
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(fset, path, nil, parser.ParseComments)
		require.NoError(t, err)
		files = append(files, file)
	}
	return files
}

// schemas derives JSON schemas from the types of package adminapi, and their descriptions from its doc comments.
type schemas struct {
	components object
	docs       map[string]string   // by "Type" and "Type.Field"
	values     map[string][]string // the documented constants of "Type.Field", as list items
	constants  map[string]string   // as JSON
	jsonNames  map[string]string   // by "Type.Field"
}

func newSchemas(t *testing.T) *schemas {
	t.Helper()
	s := &schemas{object{}, map[string]string{}, map[string][]string{}, map[string]string{}, map[string]string{}}
	fset := token.NewFileSet()
	files := parseSources(t, fset, "../../adminapi")
	// Without imports, type checking fails, but it still evaluates the constants that need none.
	pkg, _ := (&types.Config{Error: func(error) {}}).Check("adminapi", fset, files, nil)
	for _, name := range pkg.Scope().Names() {
		if c, ok := pkg.Scope().Lookup(name).(*types.Const); ok && c.Val().Kind() != constant.Unknown {
			s.constants[name] = c.Val().ExactString()
		}
	}
	for _, file := range files {
		for _, decl := range file.Decls {
			if group, ok := decl.(*ast.GenDecl); ok {
				s.readDeclaration(group)
			}
		}
	}
	return s
}

var qualifiedName = regexp.MustCompile(`\b[A-Z]\w+\.[A-Z]\w*`)

func (s *schemas) readDeclaration(group *ast.GenDecl) {
	for _, spec := range group.Specs {
		switch spec := spec.(type) {
		case *ast.TypeSpec:
			s.docs[spec.Name.Name] = group.Doc.Text() + spec.Doc.Text()
			if st, ok := spec.Type.(*ast.StructType); ok {
				s.readFields(spec.Name.Name, st)
			}
		case *ast.ValueSpec:
			if !strings.HasPrefix(group.Doc.Text(), "Values of ") {
				continue
			}
			item := "- `" + strings.Trim(s.constants[spec.Names[0].Name], `"`) + "`"
			if text := strings.TrimSpace(spec.Comment.Text()); text != "" {
				item += ": " + text
			}
			for _, field := range qualifiedName.FindAllString(group.Doc.Text(), -1) {
				s.values[field] = append(s.values[field], item)
			}
		}
	}
}

// readFields records the comments of fields. One without a comment shares an earlier comment that mentions it.
func (s *schemas) readFields(typeName string, st *ast.StructType) {
	var previous string
	for _, f := range st.Fields.List {
		doc := f.Doc.Text() + f.Comment.Text()
		if doc != "" {
			previous = doc
		}
		for _, name := range f.Names {
			key := typeName + "." + name.Name
			if doc != "" || regexp.MustCompile(`\b`+name.Name+`\b`).MatchString(previous) {
				s.docs[key] = previous
			}
			if f.Tag != nil {
				tag := reflect.StructTag(strings.Trim(f.Tag.Value, "`")).Get("json")
				s.jsonNames[key], _, _ = strings.Cut(tag, ",")
			}
		}
	}
}

var (
	goName = regexp.MustCompile(`\b[A-Z]\w*(\.[A-Z]\w*)?`)
	// acronym matches the names of fields that comments also use as ordinary words.
	acronym = regexp.MustCompile(`^[A-Z]+$`)
)

// translate rewrites a comment within a type for readers of JSON, who know neither Go's field names nor its constants.
func (s *schemas) translate(typeName, comment string) string {
	text := strings.Join(strings.Fields(comment), " ")
	first := true
	text = goName.ReplaceAllStringFunc(text, func(name string) string {
		ordinary := acronym.MatchString(name) && (!first || !strings.HasPrefix(text, name))
		first = false
		other, _, _ := strings.Cut(name, ".")
		switch {
		case s.jsonNames[name] != "":
			return "`" + other + "." + s.jsonNames[name] + "`"
		case s.jsonNames[typeName+"."+name] != "" && !ordinary:
			return "`" + s.jsonNames[typeName+"."+name] + "`"
		case s.constants[name] != "":
			return "`" + s.constants[name] + "`"
		}
		return name
	})
	return regexp.MustCompile(`\bnil\b`).ReplaceAllString(text, "null")
}

// conventions describes the fields without a comment, which have the same meaning everywhere, by their name or its end.
var conventions = [][2]string{
	{"dry_run", "The request is validated and its outcome reported, but nothing is changed."},
	{"duration_millis", "In milliseconds."},
	{"millis", "In milliseconds since the Unix epoch."},
	{"mb", "In MiB."},
	{"term", "The Raft term, which grows with each election."},
	{"applied_index", "The last entry of the Raft log that the responding master has applied."},
	{"last_log_index", "The last entry in the responding master's Raft log."},
	{"snapshot_index", "The last entry of the Raft log that a snapshot covers."},
	{"node", "The HOST:PORT of the responding master."},
	{"node_id", "The generated ID of the master's data directory."},
	{"address", "The HOST:PORT of the process's RPC port."},
	{"web_url", "The base URL of the process's web UI."},
	{"ui_url", "The URL of the application's own web UI, if it has one."},
	{"rest_url", "The base URL of the REST gateway, if it is enabled."},
	{"spark_version", "The Spark release, if it is known."},
	{"wire_version", "Letters for the groups of Spark releases that may have sent the messages; see docs/PROTOCOL.md."},
	{"protocol_version", "The version of the command set; see docs/operations/upgrade.md."},
	{"version", "The raftmaster release."},
	{"app_id", "The ID of the application."},
	{"driver_id", "The ID of the cluster-mode driver."},
	{"worker_id", "The ID of the worker."},
	{"resource_profile_id", "Spark's ID of the resource profile; 0 is the default profile."},
	{"cores_used", "The cores booked by executors and drivers. The master does not measure their use."},
	{"cores_per_executor", "The cores of one executor, or 0 if the application sets none."},
	{"voters", "The number of masters that vote."},
	{"by_state", "The number in each state."},
	{"state", "Spark's name for the state."},
	{"error", "The cause and, if there is one, the next step, for people."},
}

func (s *schemas) describeField(typeName, field, jsonName string) string {
	key := typeName + "." + field
	text := s.translate(typeName, s.docs[key])
	for _, c := range conventions {
		if text == "" && strings.HasSuffix("_"+jsonName, "_"+c[0]) {
			text = c[1]
		}
	}
	if s.values[key] != nil {
		text += "\n\nValues:\n"
		for _, item := range s.values[key] {
			text += "\n" + s.translate(typeName, item)
		}
	}
	return strings.TrimSpace(text)
}

// of returns the schema of a type. Structs become components.
func (s *schemas) of(t reflect.Type) object {
	switch t.Kind() {
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.String:
		return object{"type": "string"}
	case reflect.Int, reflect.Int32, reflect.Int64:
		return object{"type": "integer", "format": "int64"}
	case reflect.Uint8, reflect.Uint32, reflect.Uint64:
		return object{"type": "integer", "minimum": 0}
	case reflect.Float64:
		return object{"type": "number"}
	case reflect.Slice:
		return object{"type": "array", "items": s.of(t.Elem()), "nullable": true}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": s.of(t.Elem()), "nullable": true}
	case reflect.Pointer:
		return withKeyword(s.of(t.Elem()), "nullable", true)
	case reflect.Struct:
		if s.components[t.Name()] == nil {
			s.components[t.Name()] = object{} // ends a recursion
			s.components[t.Name()] = s.ofStruct(t)
		}
		return object{"$ref": "#/components/schemas/" + t.Name()}
	}
	panic(fmt.Sprintf("no schema for %v", t))
}

// with adds a keyword to a schema. A reference can have none, so it is wrapped.
func withKeyword(schema object, keyword string, value any) object {
	if schema["$ref"] != nil {
		schema = object{"allOf": []object{schema}}
	}
	schema[keyword] = value
	return schema
}

func (s *schemas) ofStruct(t reflect.Type) object {
	properties, required := object{}, []string{}
	for _, f := range reflect.VisibleFields(t) {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Anonymous && name == "" || name == "-" || !f.IsExported() || !promoted(t, f) {
			continue
		}
		owner := t
		if len(f.Index) > 1 {
			owner = t.FieldByIndex(f.Index[:len(f.Index)-1]).Type
		}
		schema := s.of(f.Type)
		if text := s.describeField(owner.Name(), f.Name, name); text != "" {
			schema = withKeyword(schema, "description", text)
		}
		if properties[name] = schema; options == "" {
			required = append(required, name)
		}
	}
	schema := object{"type": "object", "description": s.translate(t.Name(), s.docs[t.Name()]), "properties": properties}
	if slices.ContainsFunc(operations(), func(op operation) bool { return reflect.TypeOf(op.request) == t }) {
		schema["additionalProperties"] = false // decodeRequest rejects unknown fields, and requires none
	} else if len(required) > 0 {
		schema["required"] = required
	}
	return schema
}

// promoted reports whether encoding/json puts a field at the top level of t, and not below a named embedded struct.
func promoted(t reflect.Type, f reflect.StructField) bool {
	for depth := 1; depth < len(f.Index); depth++ {
		if t.FieldByIndex(f.Index[:depth]).Tag.Get("json") != "" {
			return false
		}
	}
	return true
}
