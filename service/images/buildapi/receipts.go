package buildapi

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// receiptContext separates the signatures of build receipts from other uses of the same key.
const receiptContext = "shoal build receipt"

// signer creates and verifies the build receipts of one service.
type signer struct {
	key     []byte
	subject api.BuildSubject
}

// signerOf returns a signer that uses the key of the cluster's certificate authority (CA), which all managers
// have and no API caller can read. After a CA rotation, old receipts are invalid, so each service is built
// one more time.
func signerOf(v *store.View, subject api.BuildSubject) signer {
	return signer{key: v.Cluster().RootCA.Key.Reveal(), subject: subject}
}

// receipt returns a signed statement that a node built an image from the given inputs. If inputs is empty,
// the receipt has no signature.
func (s signer) receipt(inputs, platform, id string) api.BuildReceipt {
	r := api.BuildReceipt{Platform: platform, ID: id}
	if inputs != "" {
		mac := hmac.New(sha256.New, s.key)
		// Encoding strings never fails.
		_ = json.NewEncoder(mac).Encode([]string{receiptContext, s.subject.Stack, s.subject.Service, inputs, platform, id})
		r.Signature = hex.EncodeToString(mac.Sum(nil)[:16])
	}
	return r
}

// proves reports whether a build record has valid receipts showing that all the given image IDs were built
// from its inputs, with one image for each platform.
func (s signer) proves(record api.BuildRecord, ids, platforms []string) bool {
	if len(ids) == 0 || record.Hash() == "" || record.Unlisted(ids) != "" {
		return false
	}
	var built []string
	for _, r := range record.Receipts {
		if !hmac.Equal([]byte(r.Signature), []byte(s.receipt(record.Hash(), r.Platform, r.ID).Signature)) {
			return false
		}
		if slices.Contains(ids, r.ID) {
			built = append(built, r.Platform)
		}
	}
	return !slices.ContainsFunc(platforms, func(platform string) bool { return !slices.Contains(built, platform) })
}
