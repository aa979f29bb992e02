package main

import (
	"context"
	"reflect"
	"slices"
	"strings"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// shownFields are the text fields of a definition that a report keeps. Commands, files, variables, settings, access rules and probes
// can all contain passwords, so any other text is hidden, including that of a field that a later version adds.
var shownFields = strings.Fields(`Name ServiceName PodManagementPolicy Type RoleLast WhenScaled WhenDeleted OnNodeLoss Synchronous
	Secret PasswordSecret FromSecret To From At Time CPU Owner Extensions Mode Resolve Isolation NodeSelector Spread OnePer
	Volume MountPath StorageClass Image ImageMode ImageDigest User Group Protocol Signal Role`)

// definitionsWithoutText omits the metadata too, because an annotation can hold a whole manifest.
func definitionsWithoutText(api *client.Client, ctx context.Context) (map[string]spec.StatefulSetSpec, error) {
	sets, _, err := client.List[spec.StatefulSet](ctx, api, client.StatefulSets, client.ReadOptions{})
	definitions := map[string]spec.StatefulSetSpec{}
	for _, set := range sets {
		hideText(reflect.ValueOf(&set.Spec), "")
		definitions[set.Metadata.Namespace+"/"+set.Metadata.Name] = set.Spec
	}
	return definitions, err
}

// hideText replaces the strings below a value. It keeps those with a type of their own, such as sizes, which supd has validated.
// Only the innermost field decides, because a name such as Role belongs to a word in one place and to a whole probe in another.
func hideText(value reflect.Value, fieldName string) {
	switch kind := value.Kind(); {
	case kind == reflect.Pointer:
		hideText(value.Elem(), fieldName)
	case kind == reflect.Struct:
		for field, child := range value.Fields() {
			if field.IsExported() {
				hideText(child, field.Name)
			}
		}
	case kind == reflect.Slice:
		for _, element := range value.Seq2() {
			hideText(element, fieldName)
		}
	case kind == reflect.Map:
		for key, element := range value.Seq2() {
			settable := reflect.New(element.Type()).Elem()
			settable.Set(element)
			hideText(settable, fieldName)
			value.SetMapIndex(key, settable)
		}
	case kind == reflect.String && !slices.Contains(shownFields, fieldName):
		if value.Type() == reflect.TypeFor[string]() && value.Len() > 0 {
			value.SetString(spec.HiddenValue)
		}
	}
}
