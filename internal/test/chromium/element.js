// Finds an element and acts on it. Returns false if a user could not do that yet.
(selector, action, text) => {
  const element = document.querySelector(selector);
  // The scripts of a page have added their listeners only when it is complete.
  if (document.readyState !== "complete" || !element?.checkVisibility() || element.disabled) return false;
  if (action === "click") {
    element.click();
    return true;
  }
  element.focus();
  element.value = text;
  element.dispatchEvent(new Event("input", { bubbles: true }));
  element.dispatchEvent(new Event("change", { bubbles: true }));
  return true;
}
