package sparkmsg

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A misspelled optional field would be skipped silently, and a field without a tag would be left out.
func TestTagsNameTheFieldsOfTheirClasses(t *testing.T) {
	for typ, name := range classOf {
		class := loadCatalogues().of[WireE].classes[name]
		if typ == reflect.TypeFor[RegisterBlockManager]() {
			continue // not in the catalogues; see TestDecodeExecutorRecordings
		}
		require.NotNil(t, class, "%s: the catalogue has no class %s", typ, name)
		if m, ok := reflect.New(typ).Interface().(Message); ok && name != blockManagerIDClass {
			assert.Equal(t, typ.Name(), m.MessageName())
		}
		_, custom := reflect.New(typ).Interface().(customBuilder)
		for i, tag := range tagsOf(typ) {
			_, _, found := class.Slot(tag.name)
			f := typ.Field(i)
			if tag.name != "" || !custom && !f.Anonymous && f.Name != "WireVersions" {
				assert.True(t, found, "%s.%s: %s has no field %q", typ, f.Name, name, tag.name)
			}
		}
	}
}
