package office

// # What the model reads
//
// A cell gives its stored value, with 15 significant digits. Its format adds only what affects the meaning:
//
//   - 0.4 with the format 0 is 0.4.
//   - -1234.5 with the format #,##0.00;[Red]#,##0.00 is -1234.5.
//   - 1500 with the format 0.0,"K" is 1500.
//   - 1234.5 with the format #,##0 "kg" is 1234.5 kg.
//   - 0.15 with the format 0% is 15%.
//   - 2134 with the format 00000 is 02134.
//   - 1 with the format "Yes";;"No" is 1 (Yes).
//   - 2 March 2026, 18:00 with the format d-mmm is 2026-03-02T18:00:00.
//   - 3 with the format dddd is 3 (Tuesday).
//   - 1.5 days with the format [h]:mm is 36:00:00.
//   - A formula without a stored result is =SUM(C2:C3). For an array, =A1:A3*2 [fills B1:B3], and
//     [array formula in B1] in its other cells.
//
// Markup becomes text too:
//
//   - An exponent, or an equation: 10<sup>6</sup>, $\frac{1}{2}$.
//   - µ from the font Symbol: µ.
//   - Struck or hidden text: ~~900~~ 950, [hidden: at cost].
//   - A tracked change: [deleted by Ann: 10][inserted by Ann: 20].
//   - A hidden slide, row or column: [hidden slide 2], [hidden row] Oslo,7, [hidden columns: C].
//   - A header or footer that is switched off: [hidden header].
//   - A numbered item: its label, such as Article 3, б) or イ. A number that Word spells out, such as "Third", is 3.
//   - A footnote with a letter, or one whose number restarts in its section: [^14]: [displayed as b] Net of tax.
//   - Boxes on a slide that were not drawn in reading order: each box with its place: [x 10-30%, y 20-30%].
//   - A check box, or a drop-down: ☒, ☐, [drop-down: Blue].
//   - A link: [Terms](https://example.com/terms).
//   - Merged cells: [merged with left] in a table, Sales [merged B1:C1] in a sheet.
//   - A cell far from the others: [XFD1] total, after its row's other cells.
//   - A comment: [comment 1 by Ann on "950"] Too much, [resolved comment by Ann on B2] Why?
//   - A comment on a tracked change: [comment 1 by Bo on "Pay [deleted by Ann: 100][inserted by Ann: 250] euros"] Why?
//   - A phonetic guide in Word: 東京(とうきょう).
//   - A text box, a chart or SmartArt: a quotation under [text box], [chart] or [SmartArt]. A chart's data is a table.
//   - An arrow between two shapes: [line: "Order" → "Ship"].
//
// A mark that spans a line break is repeated on each line, so a line that grep finds still shows that it was deleted or
// hidden. So is [hidden row], if a cell of that row has several lines.
//
// An attachment is converted for each request, so a stored conversation gets a newer release's text too. Earlier
// results of read_file stay as they were recorded.
