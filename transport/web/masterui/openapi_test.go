package masterui

import (
	"bytes"
	"encoding/json"
	"flag"
	"go/ast"
	"go/token"
	"maps"
	"net/http"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/webauth"
)

var updateOpenAPI = flag.Bool("update", false, "rewrite assets/openapi.json")

func content(s *schemas, body any, others ...string) object {
	out := object{}
	if mediaType, ok := body.(string); ok {
		others = append(others, mediaType)
	} else {
		out["application/json"] = object{"schema": s.of(reflect.TypeOf(body))}
	}
	for _, mediaType := range others {
		out[mediaType] = object{"schema": object{"type": "string", "format": "binary"}}
		if mediaType == "application/json" {
			out[mediaType] = object{"schema": object{"type": "object", "additionalProperties": true}}
		}
	}
	return out
}

func (op operation) document(s *schemas) object {
	success := object{"description": "Success.", "content": content(s, op.response, op.others...)}
	if op.headers != nil {
		headers := object{}
		for name, text := range op.headers {
			headers[name] = object{"description": text, "schema": object{"type": "string"}}
		}
		success["headers"] = headers
	}
	responses := object{"200": success}
	doc := object{"operationId": op.id, "tags": []string{op.tag}, "summary": op.summary, "responses": responses}
	if op.text != "" {
		doc["description"] = op.text
	}
	statuses := append([]int{401, 403, 500, 503}, op.errors...)
	var params []object
	for _, p := range op.params {
		schema, in := object{"type": p.kind}, "query"
		if p.kind == "array" {
			schema["items"] = object{"type": "string"}
		}
		if strings.Contains(op.route, "{"+p.name+"}") {
			in = "path"
		}
		params = append(params,
			object{"name": p.name, "in": in, "description": p.text, "required": p.required, "schema": schema})
		doc["parameters"], statuses = params, append(statuses, 400)
	}
	if op.request != nil {
		doc["requestBody"] = object{"required": true, "content": content(s, op.request)}
		statuses = append(statuses, 400, 404, 409, 415, 504)
	}
	if op.request != nil || op.operator {
		doc["security"] = []object{{"bearer": []string{}}}
	}
	for _, status := range statuses {
		responses[strconv.Itoa(status)] = object{"$ref": "#/components/responses/" + responseName(status)}
	}
	return doc
}

func responseName(status int) string { return strings.ReplaceAll(http.StatusText(status), " ", "") }

func generateOpenAPI(t *testing.T) []byte {
	t.Helper()
	s, paths, responses := newSchemas(t), map[string]object{}, object{}
	for _, op := range operations() {
		method, path, _ := strings.Cut(op.route, " ")
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path][strings.ToLower(method)] = op.document(s)
	}
	for status, text := range errorStatuses {
		responses[responseName(status)] = object{"description": text, "content": content(s, adminapi.Error{})}
	}
	var out bytes.Buffer
	enc := json.NewEncoder(&out)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	err := enc.Encode(object{
		"openapi": "3.0.3",
		"info": object{
			"title": "raftmaster", "version": "1", "description": apiDescription,
			"license": object{"name": "Apache-2.0"},
		},
		"servers":  []object{{"url": "..", "description": "The master that serves this document."}},
		"security": []object{{}, {"bearer": []string{}}, {"basic": []string{}}, {"signIn": []string{}}},
		"paths":    paths,
		"components": object{"schemas": s.components, "responses": responses, "securitySchemes": object{
			"bearer": object{"type": "http", "scheme": "bearer",
				"description": "A token from the masters' `--token-file`, or a JWS if `spark.ui.filters` is set."},
			"basic": object{"type": "http", "scheme": "basic",
				"description": "A token as the password, with any user name. It allows reading only."},
			"signIn": object{"type": "apiKey", "in": "cookie", "name": webauth.SignInCookie,
				"description": "The cookie of a browser that has signed in to the console. It allows reading only."},
		}},
	})
	require.NoError(t, err)
	return out.Bytes()
}

func TestOpenAPIIsCurrentAndValid(t *testing.T) {
	want := generateOpenAPI(t)
	if *updateOpenAPI {
		require.NoError(t, os.WriteFile("assets/openapi.json", want, 0o644))
	} else if !bytes.Equal(openAPI, want) {
		t.Error("assets/openapi.json is out of date; run go test ./transport/web/masterui -run OpenAPI -update")
	}
	doc, err := openapi3.NewLoader().LoadFromData(want)
	if err == nil {
		err = doc.Validate(t.Context())
	}
	require.NoError(t, err)
	for name, schema := range doc.Components.Schemas {
		assert.NotEmpty(t, schema.Value.Description, "adminapi.%s has no doc comment", name)
	}
}

func TestOpenAPIListsEveryRoute(t *testing.T) {
	h, _ := newFullHandler()
	var served, documented []string
	for _, pattern := range h.patterns {
		if !strings.HasPrefix(pattern, "/v1/") || pattern == "/v1/" {
			continue
		}
		w := call(h, http.MethodDelete, strings.ReplaceAll(pattern, "{name}", "x"), localCaller, "bearer act", "")
		for method := range strings.SplitSeq(w.Header().Get("Allow"), ", ") {
			if method != http.MethodHead {
				served = append(served, method+" "+pattern)
			}
		}
	}
	for _, op := range operations() {
		documented = append(documented, op.route)
		assert.Contains(t, served, op.route, "documented, but not served")
	}
	for _, route := range served {
		assert.Contains(t, documented, route, "add it to openapi_routes_test.go")
	}
}

// Handlers declare no parameters, so this test tries every word in the source code as one. A parameter shows itself by
// a response that differs from that to a meaningless name.
func TestOpenAPIListsEveryParameter(t *testing.T) {
	words, word, fset := map[string]bool{}, regexp.MustCompile(`^"[a-z][a-zA-Z_]*"$`), token.NewFileSet()
	for _, dir := range []string{".", "../../adminapi", "../../internal/uibase"} {
		for _, file := range parseSources(t, fset, dir) {
			for node := range ast.Preorder(file) {
				if literal, ok := node.(*ast.BasicLit); ok && word.MatchString(literal.Value) {
					words[strings.Trim(literal.Value, `"`)] = true
				}
			}
		}
	}
	const meaningless = "xyzzy"
	h, _ := newFullHandler()
	for _, op := range operations() {
		method, path, _ := strings.Cut(strings.ReplaceAll(op.route, "{name}", "config"), " ")
		respond := func(name string) string {
			head := map[string]string{"Content-Type": "application/json"}
			if mediaType, ok := op.request.(string); ok {
				head["Content-Type"] = mediaType
			}
			w := callSnapshot(h, method, path+"?"+name+"=%25", "act", "{}", head)
			if w.Code == http.StatusOK { // the body may contain the time
				return ""
			}
			return strings.Replace(w.Body.String(), `\"`+name+`\"`, meaningless, 1)
		}
		ignored := respond(meaningless)
		for _, name := range slices.Sorted(maps.Keys(words)) {
			documented := slices.ContainsFunc(op.params, func(p parameter) bool { return p.name == name })
			if !documented && respond(name) != ignored {
				t.Errorf("%s reads the parameter %s; add it to openapi_routes_test.go", op.route, name)
			}
		}
	}
}
