package cosign

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	protobundle "github.com/sigstore/protobuf-specs/gen/pb-go/bundle/v1"
	protocommon "github.com/sigstore/protobuf-specs/gen/pb-go/common/v1"
	protorekor "github.com/sigstore/protobuf-specs/gen/pb-go/rekor/v1"
	prototrustroot "github.com/sigstore/protobuf-specs/gen/pb-go/trustroot/v1"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestIdentity takes valid signatures and tampers with each part that verification depends on. The library
// that cosign uses must reject the same signatures as this package.
func TestIdentity(t *testing.T) {
	all := samples(t)
	npm, private, dsse, tiled := all[0], all[1], all[2], all[3]
	entry := func(s sample) *protorekor.TransparencyLogEntry { return s.bundle.VerificationMaterial.TlogEntries[0] }
	stamp := func(s sample) *protocommon.RFC3161SignedTimestamp {
		return s.bundle.VerificationMaterial.TimestampVerificationData.Rfc3161Timestamps[0]
	}
	ended := func(r *protocommon.TimeRange) { r.End = timestamppb.New(r.GetStart().AsTime().Add(time.Second)) }
	otherKey := func(l *prototrustroot.TransparencyLogInstance) {
		l.PublicKey.RawBytes = dsse.root.Tlogs[0].PublicKey.RawBytes
	}
	key := must[*rsa.PrivateKey](t)(rsa.GenerateKey(rand.Reader, 1024))
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	weak := must[[]byte](t)(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))

	for name, test := range map[string]struct {
		of     []sample
		change func(s *sample)
		want   string
	}{
		"unchanged":   {[]sample{npm, private, dsse, tiled}, func(*sample) {}, ""},
		"larger keys": {largerKeys(t), func(*sample) {}, ""},

		"another identity": {[]sample{npm, private, dsse, tiled}, func(s *sample) { s.identity += "x" }, "expected SAN value"},
		"another issuer":   {[]sample{npm, private, dsse, tiled}, func(s *sample) { s.issuer += "x" }, "expected issuer value"},

		"another authority": {[]sample{npm, private, tiled}, func(s *sample) {
			s.root.CertificateAuthorities = dsse.root.CertificateAuthorities
		}, "no trusted certificate authority issued the certificate"},
		"authority that has ended": {[]sample{npm, dsse, tiled}, func(s *sample) {
			for _, a := range s.root.CertificateAuthorities {
				ended(a.ValidFor)
			}
		}, "no trusted certificate authority issued the certificate"},

		"no log of certificates has it": {[]sample{npm, private}, func(s *sample) {
			for _, l := range s.root.Ctlogs {
				otherKey(l)
			}
		}, "no signed timestamp from a trusted certificate transparency log"},
		"unknown log of certificates": {[]sample{npm, private}, func(s *sample) {
			for _, l := range s.root.Ctlogs {
				flip(l.LogId.KeyId)
			}
		}, "no signed timestamp from a trusted certificate transparency log"},
		"log of certificates that began later": {[]sample{npm, private}, func(s *sample) {
			for _, l := range s.root.Ctlogs {
				l.PublicKey.ValidFor.Start = timestamppb.Now()
			}
		}, "no signed timestamp from a trusted certificate transparency log"},
		"log of certificates that has ended": {[]sample{npm, private}, func(s *sample) {
			for _, l := range s.root.Ctlogs {
				ended(l.PublicKey.ValidFor)
			}
		}, "no signed timestamp from a trusted certificate transparency log"},
		"log of certificates for one without timestamps": {[]sample{dsse, tiled}, func(s *sample) { s.root.Ctlogs = npm.root.Ctlogs }, "no signed timestamp from a trusted certificate transparency log"},

		"no entry":    {[]sample{npm, private, dsse, tiled}, func(s *sample) { s.bundle.VerificationMaterial.TlogEntries = nil }, "no entry in a trusted transparency log"},
		"unknown log": {[]sample{npm, private, dsse, tiled}, func(s *sample) { flip(s.root.Tlogs[0].LogId.KeyId) }, "no entry in a trusted transparency log"},
		"another log": {[]sample{npm, private, tiled}, func(s *sample) { otherKey(s.root.Tlogs[0]) }, "failed to verify log inclusion"},
		"log that began later": {[]sample{npm, private, dsse}, func(s *sample) {
			s.root.Tlogs[0].PublicKey.ValidFor.Start = timestamppb.New(time.Unix(entry(*s).IntegratedTime+1, 0))
		}, "the transparency log's key was not valid"},
		"log that has ended": {[]sample{npm, private, dsse}, func(s *sample) { ended(s.root.Tlogs[0].PublicKey.ValidFor) }, "the transparency log's key was not valid"},
		"entry of another signature": {[]sample{npm, private, dsse}, func(s *sample) {
			entry(*s).CanonicalizedBody = entry(tiled).CanonicalizedBody
		}, "the transparency log entry is about another signature"},
		"another time":      {[]sample{npm, private, dsse}, func(s *sample) { entry(*s).IntegratedTime++ }, "the transparency log's signature of the entry"},
		"another promise":   {[]sample{npm, private, dsse}, func(s *sample) { flip(entry(*s).InclusionPromise.SignedEntryTimestamp) }, "the transparency log's signature of the entry"},
		"no proof":          {[]sample{private, tiled}, func(s *sample) { entry(*s).InclusionProof = nil }, "no proof of inclusion in the transparency log"},
		"no promise":        {[]sample{dsse}, func(s *sample) { entry(*s).InclusionPromise = nil }, "the transparency log entry has no proof of inclusion and no signed timestamp"},
		"another place":     {[]sample{npm, private}, func(s *sample) { entry(*s).InclusionProof.LogIndex-- }, "failed to verify log inclusion"},
		"another neighbour": {[]sample{npm, private}, func(s *sample) { flip(entry(*s).InclusionProof.Hashes[0]) }, "failed to verify log inclusion"},
		"another checkpoint": {[]sample{npm, private, tiled}, func(s *sample) {
			c := entry(*s).InclusionProof.Checkpoint
			lines := strings.Split(c.Envelope, "\n")
			lines[1] += "0"
			c.Envelope = strings.Join(lines, "\n")
		}, "failed to verify log inclusion"},
		"checkpoint of another log": {[]sample{npm, private}, func(s *sample) {
			c := entry(*s).InclusionProof.Checkpoint
			c.Envelope = "x" + c.Envelope
		}, "the transparency log has not signed"},
		"log at another address": {[]sample{tiled}, func(s *sample) { s.root.Tlogs[0].BaseUrl = "https://other.example" }, "failed to verify log inclusion"},

		"only a proof":      {[]sample{private}, func(s *sample) { entry(*s).InclusionPromise = nil }, "the signature has no trusted timestamp that proves when it was made"},
		"no timestamp":      {[]sample{tiled}, func(s *sample) { s.bundle.VerificationMaterial.TimestampVerificationData = nil }, "the signature has no trusted timestamp that proves when it was made"},
		"another timestamp": {[]sample{tiled}, func(s *sample) { stamp(*s).SignedTimestamp = stamp(dsse).SignedTimestamp }, "the signature has no trusted timestamp that proves when it was made"},
		"another timestamp authority": {[]sample{tiled}, func(s *sample) {
			s.root.TimestampAuthorities = dsse.root.TimestampAuthorities
		}, "the signature has no trusted timestamp that proves when it was made"},
		"timestamp authority that has ended": {[]sample{tiled}, func(s *sample) { ended(s.root.TimestampAuthorities[0].ValidFor) }, "the signature has no trusted timestamp that proves when it was made"},

		"signed with a key": {[]sample{npm, private, dsse, tiled}, func(s *sample) {
			s.bundle.VerificationMaterial.Content = &protobundle.VerificationMaterial_PublicKey{PublicKey: &protocommon.PublicKeyIdentifier{Hint: "x"}}
		}, "has no certificate"},
		"weak key": {[]sample{npm, private, dsse, tiled}, func(s *sample) {
			s.bundle.VerificationMaterial.Content = &protobundle.VerificationMaterial_Certificate{Certificate: &protocommon.X509Certificate{RawBytes: weak}}
		}, "unsupported"},
		"another version": {[]sample{npm, private, dsse, tiled}, func(s *sample) { s.bundle.MediaType = "application/vnd.dev.sigstore.bundle.v0.4+json" }, "is not supported"},
		"many entries": {[]sample{npm, private, dsse, tiled}, func(s *sample) {
			s.bundle.VerificationMaterial.TlogEntries = slices.Repeat(s.bundle.VerificationMaterial.TlogEntries, maxProofs+1)
		}, "more than 32"},
		"many timestamps": {[]sample{dsse, tiled}, func(s *sample) {
			d := s.bundle.VerificationMaterial.TimestampVerificationData
			d.Rfc3161Timestamps = slices.Repeat(d.Rfc3161Timestamps, maxProofs+1)
		}, "more than 32"},
		"another signature without a log": {[]sample{dsse, tiled}, func(s *sample) {
			s.root.Tlogs = nil
			s.bundle.GetDsseEnvelope().Payload = append(s.bundle.GetDsseEnvelope().Payload, ' ')
		}, "failed to verify signature"},
	} {
		t.Run(name, func(t *testing.T) {
			for n, s := range test.of {
				s = s.clone()
				test.change(&s)
				if err := s.reference(t); (err == nil) != (test.want == "") {
					t.Errorf("sample %d: the reference says %v", n, err)
				}
				if err := s.verify(t); test.want == "" && err != nil || test.want != "" && (err == nil || !strings.Contains(err.Error(), test.want)) {
					t.Errorf("sample %d: got %v, want %q", n, err, test.want)
				}
			}
		})
	}
}

// TestEntryOfAnother checks that every part of a transparency log entry must match the signature, because the
// log contains entries for signatures from any signer.
func TestEntryOfAnother(t *testing.T) {
	for _, s := range append(samples(t), largerKeys(t)...) {
		p := must[*proofs](t)(proofsOf(Signature{Bundle: must[[]byte](t)(protojson.Marshal(s.bundle))}))
		body := p.entries[0].CanonicalizedBody
		for part, change := range map[string]func(*entry){
			"none": func(*entry) {}, "signature": func(e *entry) { flip(e.signature) },
			"certificate": func(e *entry) { flip(e.certificate) }, "digest": func(e *entry) { flip(e.digest) },
		} {
			e := must[*entry](t)(parseEntry(body))
			change(e)
			if got := e.isOf(p, s.content(t)); got != (part == "none") {
				t.Errorf("%s: another %s: got %v", body[:100], part, got)
			}
		}
	}
}

func TestInvalidSigners(t *testing.T) {
	trusted := func(change func(*prototrustroot.TrustedRoot)) string {
		r := samples(t)[2].root
		change(r)
		return string(must[[]byte](t)(protojson.Marshal(r)))
	}
	valid := api.Signers{Identity: "a", Issuer: "b", TrustedRoot: trusted(func(*prototrustroot.TrustedRoot) {})}
	for want, change := range map[string]func(*api.Signers){
		"":                                     func(*api.Signers) {},
		"a trusted root is missing":            func(s *api.Signers) { s.TrustedRoot = "" },
		"must be a Sigstore trusted_root.json": func(s *api.Signers) { s.TrustedRoot = "{}" },
		"OpenID Connect issuer is missing":     func(s *api.Signers) { s.Issuer = "" },
		"exactly one of a certificate identity and a regular": func(s *api.Signers) { s.IdentityRegexp = "c" },
		"error parsing regexp":                                func(s *api.Signers) { s.Identity, s.IdentityRegexp = "", "(" },
		"the trusted root has no certificate authority": func(s *api.Signers) {
			s.TrustedRoot = trusted(func(r *prototrustroot.TrustedRoot) { r.CertificateAuthorities = nil })
		},
		"neither a transparency log nor": func(s *api.Signers) {
			s.TrustedRoot = trusted(func(r *prototrustroot.TrustedRoot) { r.Tlogs, r.TimestampAuthorities = nil, nil })
		},
		"public key 1: the file is a private key":  func(s *api.Signers) { s.Keys = []string{"-----BEGIN PRIVATE KEY-----"} },
		"public key 1: the key must be a PEM file": func(s *api.Signers) { s.Keys = []string{"x"} },
	} {
		s := valid
		change(&s)
		if _, err := New(s); want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
