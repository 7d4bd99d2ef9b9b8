package api

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
)

// BuildInputsLabel is a service's label with a BuildRecord. Whoever may update the service can write it, so only
// its receipts prove anything.
const BuildInputsLabel = "com.shoal.build.inputs"

// BuildInputs returns a hash of all that an image is built from. The client computes it from its folder, and the node
// from what it received.
func BuildInputs(o BuildOptions, platforms []string, files []BuildFile) string {
	// JSON replaces invalid UTF-8, so hash the options as the node receives them. Texts and numbers always encode.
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
	ID       string // of the image
	// Signature is "" if the node did not say what it built from.
	Signature string `json:",omitempty"`
}

// BuildRecord is what a deployment notes about the build of a service.
type BuildRecord struct {
	// Inputs is the hash of BuildInputs. After a build without the cache, which may have downloaded something new,
	// "+" and its tag follow.
	Inputs string
	// Tag is that of the image name which the receipts are for. The service may have been given another image since.
	Tag      string
	Receipts []BuildReceipt
}

// BuildRecordOf reads the BuildInputsLabel of a service. It skips what it cannot read, as that proves nothing.
func BuildRecordOf(labels map[string]string) (r BuildRecord) {
	var rest string
	r.Inputs, rest, _ = strings.Cut(labels[BuildInputsLabel], " ")
	r.Tag, rest, _ = strings.Cut(rest, " ")
	for word := range strings.FieldsSeq(rest) {
		if parts := strings.Split(word, ","); len(parts) == 3 {
			r.Receipts = append(r.Receipts, BuildReceipt{Platform: parts[0], ID: parts[1], Signature: parts[2]})
		}
	}
	return r
}

// String returns the value of the label. It begins with the inputs, which is all that earlier releases know.
func (r BuildRecord) String() string {
	if len(r.Receipts) == 0 {
		return r.Inputs
	}
	words := []string{r.Inputs, r.Tag}
	for _, receipt := range r.Receipts {
		words = append(words, receipt.Platform+","+receipt.ID+","+receipt.Signature)
	}
	return strings.Join(words, " ")
}

// Hash returns the hash in Inputs.
func (r BuildRecord) Hash() string {
	hash, _, _ := strings.Cut(r.Inputs, "+")
	return hash
}

// Unlisted returns one of some image IDs for which the record has no receipt; "" if it has one for each.
func (r BuildRecord) Unlisted(ids []string) string {
	for _, id := range ids {
		if !slices.ContainsFunc(r.Receipts, func(receipt BuildReceipt) bool { return receipt.ID == id }) {
			return id
		}
	}
	return ""
}
