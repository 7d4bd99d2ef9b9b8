package api

import (
	"regexp"
	"sync"
)

// errorTexts lists the texts of the errors that have a code. Docker's client keeps only the text.
// The groups "kind" and "name" are the fields of the reason. The first pattern that matches counts.
var errorTexts = []struct {
	code    ReasonCode
	kind    Kind
	pattern string
}{
	{ReasonOutOfSequence, "", `update out of sequence`},
	{ReasonNotManager, "", `This node is not a swarm manager`},
	{ReasonNoAdvertiseAddress, "", `could not choose an IP address to advertise|could not find the system's IP address`},
	{ReasonNodeRemoved, "", `was removed from the cluster`},
	{ReasonNodeNotConnected, "", `node (?P<name>\S+) is not connected`},
	{ReasonVolumeInUse, "", `volume (?P<name>\S+) is in use by container`},
	{ReasonNetworkInUse, "", `network \S+ is in use by (?P<kind>service|task)`},
	{ReasonNotFound, KindService, `no service or task (?P<name>\S+)$`},
	{ReasonNotFound, "", `\b(?P<kind>service|task|stack|quota|node|network|volume|secret|config) (?P<name>\S+) not found`},
}

// errorTextPatterns compiles the patterns when the first error needs them, which keeps the start of a process fast.
var errorTextPatterns = sync.OnceValue(func() (all []*regexp.Regexp) {
	for _, known := range errorTexts {
		all = append(all, regexp.MustCompile(known.pattern))
	}
	return all
})

// errorReasonFromText derives a reason from the text of an error that has none.
func errorReasonFromText(text string) Reason {
	for i, pattern := range errorTextPatterns() {
		match := pattern.FindStringSubmatch(text)
		if match == nil {
			continue
		}
		r := Reason{Code: errorTexts[i].code, Kind: errorTexts[i].kind}
		if group := pattern.SubexpIndex("kind"); group >= 0 {
			r.Kind = Kind(match[group])
		}
		if group := pattern.SubexpIndex("name"); group >= 0 {
			r.Name = match[group]
		}
		return r
	}
	return Reason{}
}
