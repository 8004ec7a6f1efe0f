package rest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"raftmaster/transport/spark/sparkmsg"
)

// Exception classes that start Spark's responses to malformed requests.
const (
	protocolException = "org.apache.spark.deploy.rest.SubmitRestProtocolException"
	missingException  = "org.apache.spark.deploy.rest.SubmitRestMissingFieldException"
	parseException    = "com.fasterxml.jackson.core.JsonParseException"
	inputException    = "com.fasterxml.jackson.databind.exc.MismatchedInputException"
)

const createAction = "CreateSubmissionRequest"

// requestError holds the message of a 400 response.
type requestError struct{ text string }

func (e *requestError) Error() string { return e.text }

func malformed(class, reason string) error {
	return &requestError{text: "Malformed request: " + class + ": " + reason}
}

// invalidField returns Spark's error for a missing or invalid field, followed by the reason.
func invalidField(format string, args ...any) error {
	return malformed(protocolException, "Validation of message "+createAction+" failed!\n"+fmt.Sprintf(format, args...))
}

// request is a CreateSubmissionRequest.
type request struct {
	ClientSparkVersion   string
	AppResource          string
	MainClass            string
	AppArgs              []string
	SparkProperties      map[string]string
	EnvironmentVariables map[string]string
	// unknown lists the unrecognized fields in the request's order.
	unknown []string
}

// decodeRequest decodes and validates a body by the rules of Spark 4, which also accept the requests of 3.x clients:
// appArgs, environmentVariables and spark.app.name are optional.
func decodeRequest(body []byte) (*request, error) {
	raw, err := decodeObject(body)
	if err != nil {
		return nil, err
	}
	action, ok, err := textField(raw, "action")
	switch {
	case err != nil:
		return nil, err
	case !ok:
		return nil, malformed(missingException, "Action field not found in JSON: the request has no action")
	case action != createAction:
		// Spark responds with an HTML error page if it has no class of that name.
		return nil, &requestError{text: fmt.Sprintf("Received message of unexpected type %s.", clip(action))}
	}
	req := &request{}
	if err := req.fill(raw); err != nil {
		return nil, err
	}
	req.unknown, err = unknownFields(body)
	if err != nil {
		return nil, err
	}
	if n := req.minSize(); n > sparkmsg.MaxPayload {
		return nil, invalidField("The driver would have at least %d bytes, at most %d are allowed.",
			n, sparkmsg.MaxPayload)
	}
	return req, req.validate()
}

// minSize returns a lower bound on the size of the encoded driver description, in which each string has a three-byte
// header. Checking it first keeps a body of many short strings from taking a hundred times its size in memory.
func (req *request) minSize() int {
	const head = 3
	n := head + len(req.AppResource) + head + len(req.MainClass)
	for _, s := range req.AppArgs {
		n += head + len(s)
	}
	for k, v := range req.SparkProperties {
		n += head + len("-D") + len(k) + len("=") + len(v)
	}
	for k, v := range req.EnvironmentVariables {
		n += head + len(k) + head + len(v)
	}
	return n
}

var knownFields = []string{"action", "message", "clientSparkVersion", "appResource", "mainClass", "appArgs",
	"sparkProperties", "environmentVariables"}

// unknownFields returns the unrecognized names in a valid JSON object, in order.
func unknownFields(body []byte) ([]string, error) {
	dec := json.NewDecoder(bytes.NewReader(body))
	if _, err := dec.Token(); err != nil { // the opening brace
		return nil, err
	}
	var names []string
	for dec.More() {
		token, err := dec.Token()
		if err != nil {
			return nil, err
		}
		if name, _ := token.(string); !slices.Contains(knownFields, name) {
			names = append(names, name)
		}
		if err := dec.Decode(new(json.RawMessage)); err != nil {
			return nil, err
		}
	}
	return names, nil
}

func decodeObject(body []byte) (map[string]json.RawMessage, error) {
	if len(bytes.TrimSpace(body)) == 0 {
		return nil, malformed(inputException, "No content to map due to end-of-input")
	}
	var raw map[string]json.RawMessage
	err := json.Unmarshal(body, &raw)
	var syntax *json.SyntaxError
	switch {
	case errors.As(err, &syntax):
		return nil, malformed(parseException, fmt.Sprintf("%s (at byte %d)", syntax.Error(), syntax.Offset))
	case err != nil || raw == nil:
		return nil, malformed(missingException, "Action field not found in JSON: the request is not an object")
	}
	return raw, nil
}

func (req *request) fill(raw map[string]json.RawMessage) error {
	var ok bool
	var err error
	for _, f := range []struct {
		name    string
		field   *string
		missing error
	}{
		{"clientSparkVersion", &req.ClientSparkVersion,
			invalidField("'clientSparkVersion' is missing in message %s.", createAction)},
		{"appResource", &req.AppResource, invalidField("'appResource' is missing in message %s.", createAction)},
		{"mainClass", &req.MainClass, malformed(missingException, "Main class is missing.")},
	} {
		*f.field, ok, err = textField(raw, f.name)
		if err != nil {
			return err
		}
		if !ok {
			return f.missing
		}
	}
	req.SparkProperties, ok, err = textMap(raw, "sparkProperties")
	if err != nil {
		return err
	}
	if !ok {
		return invalidField("'sparkProperties' is missing in message %s.", createAction)
	}
	req.EnvironmentVariables, _, err = textMap(raw, "environmentVariables")
	if err != nil {
		return err
	}
	req.AppArgs, err = textList(raw, "appArgs")
	return err
}

// textField reads a string field. As in Jackson, a number or boolean is coerced, and null counts as absent.
func textField(raw map[string]json.RawMessage, name string) (string, bool, error) {
	v, ok := raw[name]
	if !ok || isNull(v) {
		return "", false, nil
	}
	s, err := scalar(v)
	if errors.Is(err, errNoScalar) {
		err = malformed(inputException, "'"+name+"' must be a string")
	}
	return s, err == nil, err
}

func textMap(raw map[string]json.RawMessage, name string) (map[string]string, bool, error) {
	v, ok := raw[name]
	if !ok || isNull(v) {
		return nil, false, nil
	}
	var m map[string]json.RawMessage
	if json.Unmarshal(v, &m) != nil {
		return nil, false, malformed(inputException, "'"+name+"' must be an object")
	}
	out := make(map[string]string, len(m))
	for key, e := range m {
		s, err := scalar(e)
		if errors.Is(err, errNoScalar) || isNull(e) {
			err = malformed(inputException,
				"'"+name+"' must hold only strings, but "+strconv.Quote(clip(key))+" is not one")
		}
		if err != nil {
			return nil, false, err
		}
		if err := checkText(key); err != nil {
			return nil, false, err
		}
		out[key] = s
	}
	return out, true, nil
}

func textList(raw map[string]json.RawMessage, name string) ([]string, error) {
	v, ok := raw[name]
	if !ok || isNull(v) {
		return nil, nil
	}
	var l []json.RawMessage
	if json.Unmarshal(v, &l) != nil {
		return nil, malformed(inputException, "'"+name+"' must be a list")
	}
	out := make([]string, 0, len(l))
	for i, e := range l {
		s, err := scalar(e)
		if errors.Is(err, errNoScalar) || isNull(e) {
			err = malformed(inputException,
				fmt.Sprintf("'%s' must hold only strings, but element %d is not one", name, i))
		}
		if err != nil {
			return nil, err
		}
		out = append(out, s)
	}
	return out, nil
}

func isNull(v json.RawMessage) bool { return bytes.Equal(bytes.TrimSpace(v), []byte("null")) }

var errNoScalar = errors.New("not a string, number or boolean")

// scalar converts a value that is already known to be valid JSON. It avoids a json.Decoder per value, which for a body
// with hundreds of thousands of them would take hundreds of MiB.
func scalar(v json.RawMessage) (string, error) {
	v = bytes.TrimSpace(v)
	switch {
	case len(v) == 0 || isNull(v):
		return "", nil
	case v[0] == '{' || v[0] == '[':
		return "", errNoScalar
	case v[0] != '"':
		return string(v), nil // a number or boolean, as written
	}
	var s string
	if err := json.Unmarshal(v, &s); err != nil {
		return "", err
	}
	return s, checkText(s)
}

// checkText rejects NUL, which cannot occur in a process's arguments or environment.
func checkText(s string) error {
	if strings.ContainsRune(s, 0) {
		return malformed(inputException, "a string contains a NUL character")
	}
	return nil
}

// validate checks the types of the properties that Spark checks (deploy/rest/SubmitRestProtocolRequest.scala).
func (req *request) validate() error {
	props := req.SparkProperties
	for _, key := range slices.Sorted(maps.Keys(props)) {
		if kind := expectedKind(key, props[key]); kind != "" {
			return invalidField("Property '%s' expected %s value: actual was '%s'.", key, kind, clip(props[key]))
		}
	}
	return nil
}

// expectedKind returns the type that a property must have if its value is invalid, and otherwise "".
func expectedKind(key, value string) string {
	var err error
	kind := ""
	switch key {
	case "spark.driver.supervise":
		kind = "boolean"
		_, err = parseBool(value)
	case "spark.driver.cores":
		kind = "numeric"
		_, err = parseCores(value)
	case "spark.cores.max":
		kind = "numeric"
		_, err = strconv.ParseFloat(strings.TrimSpace(value), 64)
	case "spark.driver.memory", "spark.executor.memory":
		kind = "memory"
		_, err = ParseMemoryMB(value)
	}
	if err != nil {
		return kind
	}
	return ""
}
