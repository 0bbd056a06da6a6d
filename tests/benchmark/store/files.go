// Data files, which have a checksummed JSON record on each line. A segment lists writes in their order, and a table has
// one record for each key.

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"
	"sort"
)

type record struct {
	Key   string
	Value string
}

func checksum(data []byte) string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(data))
}

func encode(records []record) []byte {
	var lines bytes.Buffer
	for _, r := range records {
		data, err := json.Marshal(r)
		exitOnError(err)
		fmt.Fprintf(&lines, "%s %s\n", checksum(data), data)
	}
	return lines.Bytes()
}

func encodeTable(values map[string]string) []byte {
	var records []record
	for key, value := range values {
		records = append(records, record{key, value})
	}
	sort.Slice(records, func(a, b int) bool { return records[a].Key < records[b].Key })
	return encode(records)
}

// readRecords returns the records before the first torn one.
func readRecords(name string) []record {
	contents, err := os.ReadFile(name)
	exitOnError(err)
	var records []record
	for _, line := range bytes.Split(contents, []byte("\n")) {
		sum, data, _ := bytes.Cut(line, []byte(" "))
		var r record
		if string(sum) != checksum(data) || json.Unmarshal(data, &r) != nil {
			break
		}
		records = append(records, r)
	}
	return records
}

// readValues returns the last value of each key in these files.
func readValues(names []string) map[string]string {
	values := map[string]string{}
	for _, name := range names {
		for _, r := range readRecords(name) {
			values[r.Key] = r.Value
		}
	}
	return values
}

// writeDurably creates or overwrites a file. Its name is durable only after a sync of the directory.
func writeDurably(name string, contents []byte) error {
	err := os.WriteFile(name, contents, 0o644)
	if bug == "recovery-ignores-write-error" && name == recoveryFile {
		err = nil
	}
	if err != nil {
		return err
	}
	return syncPath(name)
}

// replace atomically and durably changes the contents of a file.
func replace(name, temporary string, contents []byte) {
	exitOnError(writeDurably(temporary, contents))
	if bug == "manifest-removed-before-rename" && name == manifestFile {
		os.Remove(name) // fails at the first boot, which has no manifest yet
	}
	exitOnError(os.Rename(temporary, name))
	exitOnError(syncPath("."))
}

func syncPath(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return file.Sync()
}
