package masking

import (
	"bytes"
	"encoding/json"
	"slices"
)

// EngineResponse hides the values in Docker Engine's descriptions of containers, images and volumes. It goes by the names
// of fields, because the engine may be newer than the types of its client. Invalid JSON becomes an empty object.
func EngineResponse(response []byte) []byte {
	var tree any
	decoder := json.NewDecoder(bytes.NewReader(response))
	decoder.UseNumber()
	if decoder.Decode(&tree) != nil {
		return []byte("{}")
	}
	masked, _ := json.Marshal(engineField("", tree)) // Decoded JSON always encodes.
	return masked
}

// engineField returns the value of a field without what is hidden in it.
func engineField(name string, value any) any {
	switch value := value.(type) {
	case string:
		// Output is that of a health check. CreatedBy and Description have the steps of a build with their arguments.
		if value != "" && slices.Contains([]string{"Path", "Command", "Output", "CreatedBy", "Description"}, name) {
			return Mask
		}
	case []any:
		return engineList(name, value)
	case map[string]any:
		for key, inner := range value {
			switch {
			case name == "Options", name == "Labels" && HidesLabel(key):
				value[key] = Mask
			case name == "LogConfig" && key == "Config":
				value[key] = engineField("Options", inner)
			default:
				value[key] = engineField(key, inner)
			}
		}
	}
	return value
}

func engineList(name string, list []any) []any {
	switch {
	case len(list) > 0 && (name == "Cmd" || name == "Entrypoint" || name == "Args"):
		return []any{Mask}
	case len(list) > 1 && name == "Test":
		return []any{list[0], Mask}
	}
	for i, element := range list {
		if pair, isText := element.(string); isText && name == "Env" {
			list[i] = variable(pair)
		} else {
			list[i] = engineField("", element)
		}
	}
	return list
}

// EventAttributes hides the labels that Docker Engine mixes into the attributes of an event about a container or an image.
func EventAttributes(attributes map[string]string) map[string]string {
	masked := Labels(attributes)
	for _, name := range []string{"name", "oldName", "image", "exitCode", "signal", "execID", "execDuration"} {
		if value, isSet := attributes[name]; isSet {
			masked[name] = value
		}
	}
	return masked
}
