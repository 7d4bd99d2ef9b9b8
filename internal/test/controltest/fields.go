package controltest

import "reflect"

// Test values for string and number fields. They differ from every default value, and are easy to search for
// in a log.
const (
	someText   = "NAME=s3cret"
	someNumber = 765432 // less than api.MaxTasks
)

// SetField sets the nested field at path to a test value. If the path passes through a slice, SetField uses
// the first element.
func SetField(v reflect.Value, path []string) {
	switch kind := v.Kind(); {
	case kind == reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		SetField(v.Elem(), path)
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		SetField(v.Index(0), path)
	case kind == reflect.Struct && len(path) > 0:
		SetField(v.FieldByName(path[0]), path[1:])
	case kind == reflect.Map:
		v.Set(reflect.ValueOf(map[string]string{"key": someText}))
	case kind == reflect.String:
		v.SetString(someText)
	case kind == reflect.Bool:
		v.SetBool(true)
	case v.CanFloat():
		v.SetFloat(someNumber)
	case v.CanInt():
		v.SetInt(someNumber)
	case v.CanUint():
		v.SetUint(uint64(someNumber & (1<<v.Type().Bits() - 1)))
	}
}
