// Verifies the entries of a Hale proof with torchwood.
//
//	verify_proof TRUST_FILE PROOF
package main

import (
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"

	"filippo.io/torchwood"
	"golang.org/x/mod/sumdb/tlog"
)

var kinds = strings.Fields(`enrolment intent record approval freeze removal token budget recovery
	level note maintenance voters handover user access notification playbooks`)

type entry struct {
	Index, Fence                  uint64
	Kind, Signer, Signature, Body string
	Previous                      string `json:"previous_hash"`
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// encode returns the entry's bytes, as docs/audit-format.md specifies them.
func (e entry) encode() []byte {
	out := append([]byte("HALE\x01"), byte(slices.Index(kinds, e.Kind)))
	out = binary.BigEndian.AppendUint64(out, e.Index)
	out = binary.BigEndian.AppendUint64(out, e.Fence)
	out = append(out, must(hex.DecodeString(strings.TrimPrefix(e.Previous, "sha256:")+e.Signer+e.Signature))...)
	out = binary.BigEndian.AppendUint32(out, uint32(len(e.Body)))
	return append(out, e.Body...)
}

func main() {
	policy := must(torchwood.ParsePolicy(must(os.ReadFile(os.Args[1]))))
	var file struct {
		Entries []struct {
			Entry entry
			Proof string
		}
	}
	if err := json.Unmarshal(must(os.ReadFile(os.Args[2])), &file); err != nil || len(file.Entries) == 0 {
		log.Fatal("the proof has no entries: ", err)
	}
	for _, proven := range file.Entries {
		leaf := tlog.RecordHash(proven.Entry.encode())
		if err := torchwood.VerifyProof(policy, leaf, []byte(proven.Proof)); err != nil {
			log.Fatalf("entry %d: %v", proven.Entry.Index, err)
		}
	}
	fmt.Println("torchwood verified", len(file.Entries), "entries")
}
