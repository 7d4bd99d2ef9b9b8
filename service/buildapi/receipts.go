package buildapi

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// receiptContext keeps the signatures of receipts apart from other uses of the key.
const receiptContext = "shoal build receipt"

// signer makes and verifies the receipts for the builds of one service.
type signer struct {
	key     []byte
	subject api.BuildSubject
}

// signerOf uses the key of the cluster's CA, which all managers have and no caller can read. After a rotation of the CA,
// each service is built once more.
func signerOf(v *store.View, subject api.BuildSubject) signer {
	return signer{key: v.Cluster().RootCA.Key.Reveal(), subject: subject}
}

// receipt confirms that a node built an image from some inputs. Without inputs, it has no signature.
func (s signer) receipt(inputs, platform, id string) api.BuildReceipt {
	r := api.BuildReceipt{Platform: platform, ID: id}
	if inputs != "" {
		mac := hmac.New(sha256.New, s.key)
		_ = json.NewEncoder(mac).Encode([]string{receiptContext, s.subject.Stack, s.subject.Service, inputs, platform, id}) // texts always encode
		r.Signature = hex.EncodeToString(mac.Sum(nil)[:16])
	}
	return r
}

// proves reports whether a record shows that all of some images were built from its inputs, with one for each platform.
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
