package dns01

import (
	"testing"

	"github.com/miekg/dns"
)

func TestAnswer(t *testing.T) {
	records := []Record{
		{Name: "a.b.acme.test.", Value: "1", Zone: "acme.test.", NameServers: []string{"node.test."}},
		{Name: "a.b.acme.test.", Value: "2", Zone: "acme.test."},
	}
	for _, tt := range []struct {
		name                      string
		kind                      uint16
		rcode, answers, authority int
	}{
		{"A.b.aCme.test.", dns.TypeTXT, dns.RcodeSuccess, 2, 0},
		{"a.b.acme.test.", dns.TypeANY, dns.RcodeSuccess, 0, 1},
		{"b.acme.test.", dns.TypeNS, dns.RcodeSuccess, 0, 1},
		{"acme.test.", dns.TypeNS, dns.RcodeSuccess, 1, 0},
		{"acme.test.", dns.TypeSOA, dns.RcodeSuccess, 1, 0},
		{"notacme.test.", dns.TypeTXT, dns.RcodeRefused, 0, 0},
	} {
		got := answer(new(dns.Msg).SetQuestion(tt.name, tt.kind), records)
		if _, err := got.Pack(); err != nil || got.Rcode != tt.rcode || len(got.Answer) != tt.answers || len(got.Ns) != tt.authority {
			t.Errorf("%+v: %v\n%v", tt, err, got)
		}
		if answer(got, records) != nil {
			t.Error("a response gets a response, so two servers could keep each other busy")
		}
	}
	if got := answer(new(dns.Msg).SetUpdate("acme.test."), records); got.Rcode != dns.RcodeRefused {
		t.Errorf("an update gets %v", got)
	}
	if answer(new(dns.Msg), records) != nil {
		t.Error("a message without a question gets a response")
	}
}
