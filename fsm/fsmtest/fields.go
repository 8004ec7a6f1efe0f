package fsmtest

import "reflect"

// Fields returns the settable fields of the struct that v points to, at any depth, by paths such as
// "RegisterWorker.Resources[0].Name". A list appears both itself and through its first element; a struct only through
// its fields. Nil pointers and empty lists are given a zero element, so that no field is hidden.
func Fields(v any) map[string]reflect.Value {
	fields := map[string]reflect.Value{}
	addFields(fields, reflect.TypeOf(v).Elem().Name(), reflect.ValueOf(v))
	return fields
}

func addFields(fields map[string]reflect.Value, path string, v reflect.Value) {
	switch {
	case v.Kind() == reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		addFields(fields, path, v.Elem())
	case v.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			addFields(fields, path+"."+field.Name, value)
		}
	case v.Kind() == reflect.Slice && v.Type() != reflect.TypeFor[[]byte]():
		if v.Len() == 0 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		}
		fields[path] = v
		addFields(fields, path+"[0]", v.Index(0))
	default:
		fields[path] = v
	}
}
