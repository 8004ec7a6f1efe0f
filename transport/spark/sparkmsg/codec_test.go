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
			class = registerBlockManagerClasses[1]
		}
		if class == nil {
			t.Errorf("%s: the catalogue has no class %s", typ, name)
			continue
		}
		_, custom := reflect.New(typ).Interface().(customBuilder)
		for i, tag := range tagsOf(typ) {
			_, _, found := class.Slot(tag.name)
			if !found && (tag.name != "" || !custom && typ.Field(i).Type != reflect.TypeFor[WireVersionSet]()) {
				t.Errorf("%s.%s: %s has no field %q", typ, typ.Field(i).Name, name, tag.name)
			}
		}
	}
}
