package encrypted

import (
	"bytes"
	"encoding/json"
)

func readJSON(data []byte) ([]table, error) {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	value, err := jsonValue(dec, 0)
	if err != nil {
		return nil, err
	}
	top, _ := value.(table)
	return []table{top}, nil
}

func jsonValue(dec *json.Decoder, depth int) (any, error) {
	if depth > maxDepth {
		return nil, errDeep
	}
	token, err := dec.Token()
	if number, ok := token.(json.Number); ok {
		if whole, err := number.Int64(); err == nil {
			return whole, nil
		}
		return number.Float64()
	}
	if _, opens := token.(json.Delim); !opens {
		return token, err
	}
	keyed := token == json.Delim('{')
	var all []entry
	for dec.More() {
		var e entry
		if keyed {
			key, err := dec.Token()
			if err != nil {
				return nil, err
			}
			e.key, _ = key.(string)
		}
		if e.value, err = jsonValue(dec, depth+1); err != nil {
			return nil, err
		}
		all = append(all, e)
	}
	if _, err = dec.Token(); keyed { // Consume the closing bracket.
		return table(all), err
	}
	return list(all), err
}

func writeJSON(parts []table) ([]byte, error) {
	text, err := json.MarshalIndent(parts[0], "", "\t")
	return append(text, '\n'), err
}

// writeBinary returns the content of a file that SOPS encrypted as a whole, which it stores as JSON with one key.
func writeBinary(parts []table) ([]byte, error) {
	if top := parts[0]; len(top) == 1 && top[0].key == "data" {
		if text, ok := top[0].value.(string); ok {
			return []byte(text), nil
		}
	}
	return writeJSON(parts)
}

func (t table) MarshalJSON() ([]byte, error) { return jsonCollection(t, '{', '}') }
func (l list) MarshalJSON() ([]byte, error)  { return jsonCollection(l, '[', ']') }

func jsonCollection(all []entry, begin, end byte) ([]byte, error) {
	out := bytes.NewBuffer([]byte{begin})
	enc := json.NewEncoder(out)
	for _, e := range all {
		if _, ok := e.value.(comment); ok {
			continue
		}
		if out.Len() > 1 {
			out.WriteByte(',')
		}
		if begin == '{' {
			if err := enc.Encode(e.key); err != nil {
				return nil, err
			}
			out.WriteByte(':')
		}
		if err := enc.Encode(e.value); err != nil {
			return nil, err
		}
	}
	return append(out.Bytes(), end), nil
}
