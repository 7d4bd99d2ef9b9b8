package specs

import "encoding/json"

// DeepCopy returns a copy of a spec, or of a request with specs, that shares no memory with it.
func DeepCopy[T any](value T) (copied T, err error) {
	raw, err := json.Marshal(value)
	if err == nil {
		err = json.Unmarshal(raw, &copied)
	}
	return copied, err
}
