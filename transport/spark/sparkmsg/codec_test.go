package sparkmsg

import (
	"reflect"
	"testing"
)

// A misspelled optional field would be skipped silently, and a field without a tag would be left out.
func TestTagsNameTheFieldsOfTheirClasses(t *testing.T) {
	for typ, name := range classOf {
		class := loadCatalogues().of[WireE].classes[name]
		if typ == reflect.TypeFor[RegisterBlockManager]() {
			continue // not in the catalogues; see TestDecodeExecutorRecordings
		}
		if class == nil {
			t.Errorf("%s: the catalogue has no class %s", typ, name)
			continue
		}
		if m, ok := reflect.New(typ).Interface().(Message); ok && m.MessageName() != typ.Name() &&
			name != blockManagerIDClass {
			t.Errorf("%s is named %s", typ, m.MessageName())
		}
		_, custom := reflect.New(typ).Interface().(customBuilder)
		for i, tag := range tagsOf(typ) {
			_, _, found := class.Slot(tag.name)
			f := typ.Field(i)
			if !found && (tag.name != "" || !custom && !f.Anonymous && f.Name != "WireVersions") {
				t.Errorf("%s.%s: %s has no field %q", typ, f.Name, name, tag.name)
			}
		}
	}
}
