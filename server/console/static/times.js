"use strict";
// Shows times in the reader's time zone. It loads after live.js, which remembers each region as it was served.

const TIME_PARTS = { day: "numeric", month: "short", hour: "2-digit", minute: "2-digit" };
const fullTime = new Intl.DateTimeFormat("en-GB", { ...TIME_PARTS, year: "numeric", timeZoneName: "short" });
const eventTime = new Intl.DateTimeFormat("en-GB", { ...TIME_PARTS, second: "2-digit" });

function showLocalTimes() {
  for (const time of document.querySelectorAll("time[datetime]:not([title])")) {
    time.title = time.dateTime;
    time.textContent = ("full" in time.dataset ? fullTime : eventTime).format(new Date(time.dateTime));
  }
  for (const label of document.querySelectorAll("[data-zone]")) {
    delete label.dataset.zone;
    label.textContent = fullTime.resolvedOptions().timeZone;
  }
}

// History is grouped by day on the server, which therefore needs the zone.
document.cookie = `remit-zone=${fullTime.resolvedOptions().timeZone}; path=/; max-age=31536000; samesite=strict`;

showLocalTimes();
new MutationObserver(showLocalTimes).observe(document.body, { childList: true, subtree: true });
