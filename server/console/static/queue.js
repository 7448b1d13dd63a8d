"use strict";
// Keeps "Select all" and the button of the approval queue in step with the selection.

const selectAll = document.getElementById("select-all");

function showSelection(event) {
  const boxes = [...selectAll.form.querySelectorAll("[data-message]")];
  if (event?.target === selectAll) for (const box of boxes) box.checked = selectAll.checked;
  const count = boxes.filter((box) => box.checked).length;
  selectAll.checked = count === boxes.length;
  const button = document.getElementById("approve-selection");
  button.textContent = `Approve ${count} selected`;
  button.disabled = count === 0;
}

selectAll.form.addEventListener("change", showSelection);
showSelection();
