package api

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
)

// BuildInputsLabel is the service label that records how the service's image was built (see BuildRecord).
// Anyone who may update the service can write this label, so only the build receipts that the leader has
// signed can be trusted.
const BuildInputsLabel = "com.shoal.build.inputs"

// BuildInputs returns a hash of all inputs of an image build. The client computes the hash from its local
// folder, and the build node computes it from the files that it received.
func BuildInputs(o BuildOptions, platforms []string, files []BuildFile) string {
	// JSON encoding replaces invalid UTF-8, so hash the options in the form in which the node receives them.
	// Errors are ignored, because strings and numbers can always be encoded.
	var received BuildOptions
	sent, _ := json.Marshal(o)
	_ = json.Unmarshal(sent, &received)
	sum := sha256.New()
	_ = json.NewEncoder(sum).Encode([]any{received, nilIfEmpty(platforms), nilIfEmpty(files)})
	return hex.EncodeToString(sum.Sum(nil)[:16])
}

func nilIfEmpty[T any](list []T) []T {
	if len(list) == 0 {
		return nil
	}
	return list
}

// BuildReceipt is the leader's confirmation that a node built an image for a service from certain inputs.
type BuildReceipt struct {
	Platform string
	ID       string // ID is the image ID.
	// Signature is "" if the node did not report the inputs of its build.
	Signature string `json:",omitempty"`
}

// BuildRecord is the information that a deployment records about the build of a service's image.
type BuildRecord struct {
	// Inputs is the hash that BuildInputs returns. A build without the cache may have downloaded different
	// content, so after such a build the hash is followed by "+" and the build's tag.
	Inputs string
	// Tag is the tag of the image whose build this record describes. The service may have been given a
	// different image since that build.
	Tag      string
	Receipts []BuildReceipt
	// Options is a hash of the Dockerfile, the build arguments and the target. A stored record may not have it.
	Options string
}

const buildOptionsWord = "options="

// BuildRecordOf parses the BuildInputsLabel of a service. It skips malformed receipts, because they cannot
// prove anything.
func BuildRecordOf(labels map[string]string) (r BuildRecord) {
	var rest string
	r.Inputs, rest, _ = strings.Cut(labels[BuildInputsLabel], " ")
	r.Tag, rest, _ = strings.Cut(rest, " ")
	for word := range strings.FieldsSeq(rest) {
		if hash, ok := strings.CutPrefix(word, buildOptionsWord); ok {
			r.Options = hash
		}
		if parts := strings.Split(word, ","); len(parts) == 3 {
			r.Receipts = append(r.Receipts, BuildReceipt{Platform: parts[0], ID: parts[1], Signature: parts[2]})
		}
	}
	return r
}

// String returns the value for BuildInputsLabel. The value begins with the hash of the inputs, which is the
// only part that every stored label has.
func (r BuildRecord) String() string {
	if len(r.Receipts) == 0 {
		return r.Inputs
	}
	words := []string{r.Inputs, r.Tag}
	for _, receipt := range r.Receipts {
		words = append(words, receipt.Platform+","+receipt.ID+","+receipt.Signature)
	}
	if r.Options != "" {
		words = append(words, buildOptionsWord+r.Options)
	}
	return strings.Join(words, " ")
}

// Hash returns the hash of the build inputs, without the "+" and image tag that may follow the hash in the
// Inputs field.
func (r BuildRecord) Hash() string {
	hash, _, _ := strings.Cut(r.Inputs, "+")
	return hash
}

// Unlisted returns the first of the given image IDs for which the build record has no receipt (the leader's
// confirmation of the build). It returns "" if every image has a receipt.
func (r BuildRecord) Unlisted(ids []string) string {
	for _, id := range ids {
		if !slices.ContainsFunc(r.Receipts, func(receipt BuildReceipt) bool { return receipt.ID == id }) {
			return id
		}
	}
	return ""
}
