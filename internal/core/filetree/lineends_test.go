package filetree_test

import (
	"strings"
	"testing"
)

func TestTree_ReadsCRLikeLF(t *testing.T) {
	const withLF = "Name,State\nAnn,paid\nBob,unpaid\n"
	for arguments, want := range map[string]string{
		`"grep":"^Bob,"`:              "[Found 1 match; this is the end]\n3 @20: Bob,unpaid\n",
		`"grep":"Ann.*unpaid"`:        "[Found no match; this is the end]\n",
		`"start_line":2,"end_line":2`: "Ann,paid\n",
		`"offset":0`:                  withLF,
	} {
		stored := file("/files/a.csv", strings.ReplaceAll(withLF, "\n", "\r"))
		if result, err := do(t, `read_file {"path":"/files/a.csv",`+arguments+`}`, stored); err != nil || result.Text != want {
			t.Errorf("%s: got %q, %v", arguments, result.Text, err)
		}
	}
}

func TestTree_EditKeepsCRLineEnds(t *testing.T) {
	stored := file("/files/a.csv", "a,\"x\ny\"\rb,1\rc,2\r")
	result, err := do(t, `edit_file {"path":"/files/a.csv","old":"1\nc","new":"1\nd,3\nc"}`, stored)
	if err != nil || string(result.Changes[0].Data) != "a,\"x\ny\"\rb,1\rd,3\rc,2\r" {
		t.Errorf("got %+v, %v", result, err)
	}
}

// A model or a program that has written a file with CR line ends may quote them.
func TestTree_EditAcceptsCRInOld(t *testing.T) {
	stored := file("/files/a.txt", "MSH|1\rPID|2\r")
	result, err := do(t, `edit_file {"path":"/files/a.txt","old":"1\rPID","new":"1\rEVN|x\rPID"}`, stored)
	if err != nil || string(result.Changes[0].Data) != "MSH|1\rEVN|x\rPID|2\r" {
		t.Errorf("got %+v, %v", result, err)
	}
}
