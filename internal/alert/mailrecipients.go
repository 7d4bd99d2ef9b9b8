package alert

import (
	"errors"
	"fmt"
	"maps"
	"net/mail"
	"net/smtp"
	"net/textproto"
	"regexp"
	"slices"
	"strings"
)

// replyClosing is the SMTP reply with which a server ends the connection, whatever the command was.
const replyClosing = 421

// refusedRecipients has the server's reply for each email address that it refused. All other
// recipients have got the message.
type refusedRecipients map[string]*textproto.Error

func (r refusedRecipients) Error() string {
	replies := map[string]string{}
	for to, reply := range r {
		replies[to] = replyCodes(reply)
	}
	return describeRefused(replies)
}

// describeRefused shows only the codes of replies. Earlier releases have stored their text too.
func describeRefused(replies map[string]string) string {
	var all []string
	for _, to := range slices.Sorted(maps.Keys(replies)) {
		all = append(all, fmt.Sprintf("recipient %s is refused: %s", to, codesAtStart.FindString(replies[to])))
	}
	return strings.Join(all, "; ")
}

// codesAtStart matches the code of a reply, and its enhanced status code (RFC 3463) if it has one.
var codesAtStart = regexp.MustCompile(`^\d{3}( [245]\.\d{1,3}\.\d{1,3}\b)?`)

// replyCodes returns a server's reply without its text, such as "550 5.1.1".
func replyCodes(reply *textproto.Error) string {
	return codesAtStart.FindString(fmt.Sprintf("%03d %s", reply.Code, reply.Msg))
}

func isPermanentReply(reply *textproto.Error) bool { return reply.Code >= 500 }

// mailboxes returns email addresses without their display names, and each address only once.
func mailboxes(to []string) []string {
	var all []string
	for _, text := range to {
		address, err := mail.ParseAddress(text)
		if err == nil && !slices.Contains(all, address.Address) { // validateMail has refused invalid ones
			all = append(all, address.Address)
		}
	}
	return all
}

// nameRecipients gives the server each recipient, and returns those that it refuses.
func nameRecipients(c *smtp.Client, recipients []string) (refusedRecipients, error) {
	refused := refusedRecipients{}
	for _, to := range recipients {
		err := c.Rcpt(to)
		if reply, ok := errors.AsType[*textproto.Error](err); ok && reply.Code != replyClosing {
			refused[to] = reply
		} else if err != nil {
			return nil, fmt.Errorf("to %s: %w", to, err)
		}
	}
	return refused, nil
}
