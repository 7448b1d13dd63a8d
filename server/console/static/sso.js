"use strict";
// Creates a passkey after single sign-on. Loaded after passkeys.js.

formHandlers.set("sso-passkey", async (form) => {
  const step = form.elements.namedItem("step").value;
  const registration = await createPasskey(step, form.dataset);
  const result = await post("/sso/passkey", { step, registration });
  if (!result.go) throw new Error(result.say);
  if (!result.code) return location.replace(result.go);
  document.getElementById("code").textContent = `remit sso confirm ${result.name} ${result.code}`;
  document.getElementById("ready").hidden = !result.ready;
  form.hidden = true;
  const joined = document.getElementById("joined");
  joined.hidden = false;
  joined.focus();
});
