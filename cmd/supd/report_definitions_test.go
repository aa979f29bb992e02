package main

import (
	"reflect"
	"strings"
	"testing"

	"supd/supervisor/spec"
)

// fillText gives every string below a value the path that leads to it.
func fillText(value reflect.Value, path string) {
	switch value.Kind() {
	case reflect.Pointer:
		value.Set(reflect.New(value.Type().Elem()))
		fillText(value.Elem(), path)
	case reflect.Struct:
		for field, child := range value.Fields() {
			if field.IsExported() {
				fillText(child, path+"."+field.Name)
			}
		}
	case reflect.Slice:
		value.Set(reflect.MakeSlice(value.Type(), 1, 1))
		fillText(value.Index(0), path)
	case reflect.Map:
		element := reflect.New(value.Type().Elem()).Elem()
		fillText(element, path)
		value.Set(reflect.MakeMap(value.Type()))
		value.SetMapIndex(reflect.Zero(value.Type().Key()), element)
	case reflect.String:
		value.SetString(path + ";")
	default:
	}
}

func TestAReportKeepsNoTextThatCanHoldAPassword(t *testing.T) {
	t.Parallel()
	var definition spec.StatefulSetSpec
	fillText(reflect.ValueOf(&definition).Elem(), "")
	hideText(reflect.ValueOf(&definition), "")
	kept, err := shareableJSON(definition)
	if err != nil {
		t.Fatal(err)
	}

	for _, field := range []string{".Command;", ".Args;", ".Exec;", ".Value;", ".Content;", ".Headers;", ".Path;", ".Settings;", ".Access;"} {
		for line := range strings.Lines(kept) {
			if strings.Contains(line, field) {
				t.Errorf("the report has %s", strings.TrimSpace(line))
			}
		}
	}
	if !strings.Contains(kept, ".Processes.Name;") {
		t.Errorf("got %s, want the names of the processes", kept)
	}
	t.Log(kept)
}
