package compose

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// This file finds the plain values of the last deployment that would become ciphertext, because a command has no keys.
// Tasks may decrypt a file themselves, so a file that was deployed encrypted is no cause for a question.

// questionCiphertext means that services would get an encrypted file in place of its decrypted content.
const questionCiphertext api.QuestionKind = "ciphertext"

// decryptedSuffix ends an entry of api.ComposeSources.DataFrom if the secret's file was decrypted.
const decryptedSuffix = ", decrypted"

// sopsValue begins each value that SOPS has encrypted.
const sopsValue = "ENC["

// noteEncryptedSecret records whether the encrypted file of a secret was decrypted, or asks if it no longer is.
func (d disk) noteEncryptedSecret(key, path string) {
	s := d.inputs
	switch {
	case s == nil || s.dataFrom[key] == "":
	case d.keys != nil:
		s.dataFrom[key] += decryptedSuffix
	case s.cluster.DataFrom[key] == s.dataFrom[key]+decryptedSuffix:
		d.askAboutCiphertext(path)
	}
}

// askAboutEncryptedEnvFiles adds a question for each env file whose values were plain text in the last deployment.
func (d disk) askAboutEncryptedEnvFiles() {
	s := d.inputs
	for _, path := range slices.Sorted(maps.Keys(s.envTexts)) {
		f := s.envTexts[path]
		isDeployedEncrypted := func(line statement) bool {
			isUsed := (s.used[line.name] || s.inSecrets[line.name]) && s.env[line.name] == line.value
			return strings.HasPrefix(line.value, sopsValue) && (f.isMounted || isUsed)
		}
		if !f.isLocal || f.wasEncrypted || !s.wasRead(s.key(path)) || !slices.ContainsFunc(statementsOf(f.text), isDeployedEncrypted) {
			continue
		}
		// A caller who may not read the earlier values cannot deploy either, and gets a dry run without this question.
		kept, _ := s.cluster.Fetch(api.InputRequest{EnvFiles: []string{s.key(path)}})
		if len(kept.EnvFiles) > 0 && !strings.Contains(kept.EnvFiles[0].Text.Reveal(), sopsValue) {
			d.askAboutCiphertext(path)
		}
	}
}

func (d disk) askAboutCiphertext(path string) {
	key := d.inputs.key(path)
	text := fmt.Sprintf("%s is encrypted, and would replace the plain values of the last deployment with ciphertext: "+
		"add %s, or rename the file if the tasks now decrypt it", key, d.keysFlag)
	d.inputs.questions = append(d.inputs.questions, api.Question{Kind: questionCiphertext, Subject: key, Text: text})
}
