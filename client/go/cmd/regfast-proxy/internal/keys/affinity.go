// SPDX-License-Identifier: MIT

package keys

// This file has the keys that only raise the hit rate of a cache. A server cannot name its state by them.

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
)

var (
	errChatIsRead = errors.New("the first message of the user has been read")
	errNoChat     = errors.New("the body is not a chat")
)

func digest(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }

// urlKey returns the path and the query as they were sent, like nginx's $request_uri.
func urlKey(r *http.Request) string {
	target := r.RequestURI
	if !strings.HasPrefix(target, "/") {
		target = r.URL.RequestURI()
	}
	if len(target) > MaxSize {
		return digest([]byte(target))
	}
	return target
}

// chatKey hashes the text of the array "messages" or "input" up to the first message of the user, because each
// turn of a chat repeats that text. It returns "" for any other body.
func chatKey(beginning []byte) string {
	c := chatReader{decoder: newDecoder(beginning)}
	err := eachField(c.decoder, c.readRequestField)
	// A large photo in that message can exceed the buffer. The text before the photo then stands for the message.
	hasTextOfUser := c.role == "user" && len(c.text) > c.messageStart
	isCutShort := err == errTooManyElements && len(c.text) > 0
	if err != errChatIsRead && !hasTextOfUser && !isCutShort {
		return ""
	}
	return digest(c.text)
}

// A chatReader collects the text of messages. Each method reads one JSON value.
type chatReader struct {
	decoder *boundedDecoder
	text    []byte
	// role is that of the present message, whose text begins at messageStart.
	role         string
	messageStart int
}

func (c *chatReader) readRequestField(name string) error {
	if name != "messages" && name != "input" {
		return skipValue(c.decoder)
	}
	if first, _ := c.decoder.Token(); first != json.Delim('[') {
		return errNoChat
	}
	return eachElement(c.decoder, c.readMessage)
}

func (c *chatReader) readMessage() error {
	// A zero byte separates the messages.
	c.text = append(c.text, 0)
	c.messageStart = len(c.text)
	err := eachField(c.decoder, c.readMessageField)
	if err == nil && c.role == "user" {
		return errChatIsRead
	}
	return err
}

func (c *chatReader) readMessageField(name string) error {
	switch name {
	case "role":
		return c.decoder.Decode(&c.role)
	case "content":
		return c.readContent()
	}
	return skipValue(c.decoder)
}

// readContent takes a string, a list of parts, or null.
func (c *chatReader) readContent() error {
	first, err := c.decoder.Token()
	switch first {
	case json.Delim('['):
		return eachElement(c.decoder, c.readPart)
	case json.Delim('{'):
		return errNoChat
	}
	text, _ := first.(string)
	c.text = append(c.text, text...)
	return err
}

func (c *chatReader) readPart() error {
	var part struct{ Text string }
	err := c.decoder.Decode(&part)
	c.text = append(c.text, part.Text...)
	return err
}
