package main

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"
)

// interlock asks the local API of a signer. keyURL is like http://127.0.0.1:7406/v1/keys/my-key.
type interlock struct{ keyURL, program string }

// permit returns nil only if the key may sign this message.
func (i interlock) permit(position [3]int64, message []byte) error {
	return i.post("permit", map[string]any{"position": position, "bytes": hex.EncodeToString(message)})
}

func (i interlock) post(call string, fields map[string]any) error {
	fields["program"] = i.program
	body, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	client := http.Client{Timeout: 3 * time.Second}
	response, err := client.Post(i.keyURL+"/"+call, "application/json", bytes.NewReader(body))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("interlock: %s: %s", response.Status, answer)
	}
	return err
}
