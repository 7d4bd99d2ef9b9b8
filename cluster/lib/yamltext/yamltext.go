// Package yamltext writes YAML documents as text.
package yamltext

import "go.yaml.in/yaml/v4"

// Encode returns the documents with the given indentation. It never folds a long line: the content of a decrypted file
// must stay the same, and users search the output line by line.
func Encode[T any](indent int, docs ...T) ([]byte, error) {
	return yaml.Dump(docs, yaml.WithV3Defaults(), yaml.WithAllDocuments(), yaml.WithIndent(indent), yaml.WithLineWidth(-1))
}
