package alert

import (
	"errors"
	"fmt"
	"maps"
	"net/mail"
	"net/smtp"
	"net/textproto"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// replyClosing is the SMTP reply code with which a server closes the connection, in response to any command.
const replyClosing = 421

// refusedRecipients is an error that holds the mail server's reply for each email address that the server
// rejected. All other recipients have received the message.
type refusedRecipients map[string]*textproto.Error

func (r refusedRecipients) Error() string {
	replies := map[string]string{}
	for to, reply := range r {
		replies[to] = replyCodes(reply)
	}
	return describeRefused(replies)
}

// describeRefused lists the rejected email recipients with the SMTP reply codes.
func describeRefused(replies map[string]string) string {
	var all []string
	for _, to := range slices.Sorted(maps.Keys(replies)) {
		all = append(all, fmt.Sprintf("the mail server refused recipient %s: %s", to, replies[to]))
	}
	return strings.Join(all, "; ")
}

// codesAtStart matches the code at the start of an SMTP reply, and the enhanced status code (RFC 3463) if the
// reply has one.
var codesAtStart = lazyregexp.New(`^\d{3}( [245]\.\d{1,3}\.\d{1,3}\b)?`)

// replyCodes returns only the codes of an SMTP reply, such as "550 5.1.1", without the reply text.
func replyCodes(reply *textproto.Error) string {
	return codesAtStart().FindString(fmt.Sprintf("%03d %s", reply.Code, reply.Msg))
}

func isPermanentReply(reply *textproto.Error) bool { return reply.Code >= 500 }

// mailboxes returns email addresses without their display names, and each address only once.
func mailboxes(to []string) []string {
	var all []string
	for _, text := range to {
		address, err := mail.ParseAddress(text)
		if err == nil && !slices.Contains(all, address.Address) { // validateMail has already rejected invalid email addresses.
			all = append(all, address.Address)
		}
	}
	return all
}

// nameRecipients sends an SMTP RCPT command for each recipient, and returns the recipients that the server rejects.
func nameRecipients(c *smtp.Client, recipients []string) (refusedRecipients, error) {
	refused := refusedRecipients{}
	for _, to := range recipients {
		err := c.Rcpt(to)
		if reply, ok := errors.AsType[*textproto.Error](err); ok && reply.Code != replyClosing {
			refused[to] = reply
		} else if err != nil {
			return nil, fmt.Errorf("recipient %s: %w", to, err)
		}
	}
	return refused, nil
}
