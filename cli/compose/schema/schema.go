// Package schema generates the JSON schema with which editors complete and check shoal's labels and extension fields in
// Compose files. It adds to the schema of the Compose specification.
package schema

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

// ComposeSchema is the URL at which editors find the schema of the Compose specification.
const ComposeSchema = "https://raw.githubusercontent.com/compose-spec/compose-go/master/schema/compose-spec.json"

type object = map[string]any

// JSON returns the schema. It uses draft 7, which editors support best.
func JSON() ([]byte, error) {
	ofService, ofVolume := object{"$ref": "#/definitions/serviceLabels"}, object{"$ref": "#/definitions/volumeLabels"}
	service := with(object{
		"labels":  ofService,
		"deploy":  with(object{"labels": ofService}),
		"volumes": object{"items": with(object{"volume": with(object{"labels": ofVolume})})},
	})
	root := object{
		"$schema": "http://json-schema.org/draft-07/schema#",
		"title":   "Compose file for shoal",
		"allOf":   []any{object{"$ref": ComposeSchema}},
		"properties": object{
			"services": object{"additionalProperties": service},
			"volumes":  object{"additionalProperties": with(object{"labels": ofVolume})},
			compose.PathsField: object{
				"description":          "What each relative bind mount becomes on the cluster, such as {./data: volume}.",
				"type":                 []string{"object", "null"},
				"additionalProperties": orVariable(object{"enum": compose.PathKinds()}),
			},
			"x-variables": object{"description": "The meaning of each variable, for the list of variables."},
		},
		"propertyNames": object{"anyOf": []any{
			object{"not": object{"pattern": "^x-shoal-"}},
			object{"const": compose.PathsField},
		}},
		"definitions": object{"serviceLabels": labelsSchema(serviceLabels()), "volumeLabels": labelsSchema(volumeLabels())},
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", " ")
	err := encoder.Encode(root)
	return text.Bytes(), err
}

func with(properties object) object { return object{"properties": properties} }

// orVariable also accepts a text with a variable, whose value an editor does not know.
func orVariable(alternatives ...any) object {
	return object{"anyOf": append(alternatives, object{"type": "string", "pattern": `\$`})}
}

// anyName ends the name of a label that stands for many, such as shoal.http.header.NAME.
const anyName = "NAME"

// labelsSchema describes labels as a mapping, and as a list of NAME=VALUE. In a list, only the names are checked.
func labelsSchema(labels []label) object {
	properties, patterns := object{}, object{}
	var names, items []string
	for _, l := range labels {
		value := l.schema()
		if prefix, isFamily := strings.CutSuffix(l.name, anyName); isFamily {
			patterns["^"+regexp.QuoteMeta(prefix)] = value
			names = append(names, regexp.QuoteMeta(prefix)+"[^=]+")
			continue
		}
		properties[l.name] = value
		names, items = append(names, regexp.QuoteMeta(l.name)), append(items, l.name+"=")
	}
	// yaml-language-server shows patternErrorMessage instead of the pattern.
	isKnown := object{
		"if":   object{"type": "string", "pattern": "^" + regexp.QuoteMeta(api.SettingPrefix) + "[^$=]*(=|$)"},
		"then": object{"pattern": "^(" + strings.Join(names, "|") + ")(=|$)", "patternErrorMessage": "shoal has no such label here."},
	}
	return object{
		"properties":        properties,
		"patternProperties": patterns,
		"propertyNames":     isKnown,
		"items":             object{"allOf": []any{isKnown}, "examples": items},
	}
}
