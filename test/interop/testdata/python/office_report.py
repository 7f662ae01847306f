"""The program that the model writes: it turns the attached workbook into a chart and a Word report."""

import matplotlib.pyplot as plt
import pandas as pd
from docx import Document

totals = pd.read_excel("/files/sales.xlsx").groupby("City")["Amount"].sum()
totals.plot.bar(color="#ff0000", title="Sales")
plt.savefig("/files/chart.png")

report = Document()
report.add_heading("Sales by city")
table = report.add_table(rows=0, cols=2)
for city, amount in totals.items():
    name, total = table.add_row().cells
    name.text, total.text = city, str(amount)
report.add_picture("/files/chart.png")
report.save("/files/report.docx")
