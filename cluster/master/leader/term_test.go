package leader

import (
	"os"
	"reflect"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// parts returns the structs that make up a new leader.
func parts(t *testing.T) []reflect.Value {
	t.Helper()
	core := newStandby(t).core
	all := []reflect.Value{
		reflect.ValueOf(core.log).Elem(), reflect.ValueOf(core.buffer).Elem(), reflect.ValueOf(core.reach).Elem(),
	}
	for _, field := range reflect.ValueOf(newTerm(core, 1)).Elem().Fields() {
		if field.Kind() != reflect.Pointer {
			continue
		}
		require.False(t, field.IsNil(), "newTerm does not create the %v", field.Type())
		all = append(all, field.Elem())
	}
	return all
}

// A collaborator that newTerm forgets, or creates too late, would cause a panic only on the path that uses it.
func TestPartsAreWired(t *testing.T) {
	references := []reflect.Kind{reflect.Pointer, reflect.Func, reflect.Interface, reflect.Map}
	startsNil := map[string]bool{"budgetTracker.current": true, "planner.wakeup": true, "isolationMonitor.survey": true}
	for _, part := range parts(t) {
		for field, value := range part.Fields() {
			name := part.Type().Name() + "." + field.Name
			if slices.Contains(references, value.Kind()) && !startsNil[name] {
				assert.False(t, value.IsNil(), "%s is nil", name)
			}
		}
	}
}

func TestPartsNameWhatTheyUse(t *testing.T) {
	everything := map[reflect.Type]bool{
		reflect.TypeFor[*term](): true, reflect.TypeFor[*Core](): true,
		reflect.TypeFor[Deps](): true, reflect.TypeFor[*Deps](): true,
	}
	for _, part := range parts(t) {
		for field := range part.Type().Fields() {
			const advice = "give it a field for each part that it uses"
			assert.False(t, field.Anonymous, "%v embeds a %v; %s", part.Type(), field.Type, advice)
			assert.False(t, everything[field.Type], "%v holds a whole %v; %s", part.Type(), field.Type, advice)
		}
	}
}

func TestPackageCommentNamesAllPartsAndStates(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		return string(text)
	}
	var names []string
	for _, part := range parts(t) {
		names = append(names, part.Type().Name())
	}
	states := regexp.MustCompile(`(?m)^\t((session|link|life|release)[A-Z]\w+)`)
	for _, match := range states.FindAllStringSubmatch(read("session.go"), -1) {
		names = append(names, match[1])
	}
	doc := read("doc.go")
	for _, name := range names {
		assert.Contains(t, doc, name, "doc.go does not mention %s", name)
	}
}
