"""A mock of Google's token endpoint, Search Console and the GA4 Data API.

Only Search Console was checked against its documentation.
"""

import json
import re
from collections import defaultdict
from functools import cache
from urllib.parse import parse_qsl, unquote, urlsplit

import jwt
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from tests.testbeds.vendors.base import Vendor

ACCOUNT = "remit@example-project.iam.gserviceaccount.com"
SITE = "https://www.example.com/"
GA4_PROPERTY = "123456789"
TOKEN_PREFIX = "ya29.c0Wq7Hs"
_SCOPES = "https://www.googleapis.com/auth/"
_STATUSES = {400: "INVALID_ARGUMENT", 401: "UNAUTHENTICATED", 403: "PERMISSION_DENIED", 404: "NOT_FOUND"}
_OPERATORS = {
    "equals": lambda value, given: value == given,
    "notEquals": lambda value, given: value != given,
    "contains": lambda value, given: given in value,
    "notContains": lambda value, given: given not in value,
    "includingRegex": lambda value, given: re.search(given, value),
    "excludingRegex": lambda value, given: not re.search(given, value),
}


@cache
def _private_key(number):
    return rsa.generate_private_key(65537, 2048)


def key_file(number=0):
    """Return the text of a service account's key. The mock knows only the first."""
    pem = _private_key(number).private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return json.dumps({"type": "service_account", "private_key": pem.decode(), "client_email": ACCOUNT}, indent=2)


def error(status, message):
    return status, {"error": {"code": status, "message": message, "status": _STATUSES[status]}}


class Google(Vendor):
    """`searches` and `visits` are the raw rows of the two reports. `submitted` lists each submission of a sitemap."""

    def __init__(self, site=SITE):
        super().__init__()
        self.site, self.permission = site, "siteFullUser"
        self.searches, self.visits, self.submitted = [], [], []
        self.tokens_issued, self._scopes = 0, {}

    @property
    def settings(self):
        return {"url": self.url, "analytics_url": self.url, "token_url": f"{self.url}/token", "site": self.site}

    def add_searches(self, date, page, query, clicks, impressions=1_000):
        row = {"date": date, "page": page, "query": query, "country": "usa", "device": "MOBILE"}
        self.searches.append(row | {"clicks": clicks, "impressions": impressions})

    def add_visits(self, date, path, views):
        self.visits.append({"date": date, "pagePath": path, "screenPageViews": views, "sessions": views // 2})

    def expire_tokens(self):
        self._scopes.clear()

    def respond(self, request):
        if request.path == "/token":
            return self._issue_token(dict(parse_qsl(request.body.decode())))
        scopes = self._scopes.get(request.headers.get("authorization", "").removeprefix("Bearer "))
        if scopes is None:
            return error(401, "Request had invalid authentication credentials.")
        is_analytics = request.path.startswith("/v1beta/")
        if _SCOPES + ("analytics.readonly" if is_analytics else "webmasters") not in scopes:
            return error(403, "Request had insufficient authentication scopes.")
        if is_analytics:
            return self._analytics(request)
        if request.path == "/v1/urlInspection/index:inspect":
            return self._inspect(request.json)
        return self._search_console(request)

    def _issue_token(self, form):
        if form.get("grant_type") != "urn:ietf:params:oauth:grant-type:jwt-bearer":
            return 400, {"error": "unsupported_grant_type", "error_description": "Invalid grant_type"}
        try:
            claims = jwt.decode(
                form.get("assertion", ""),
                jwt.Key.load(_private_key(0).public_key(), "RS256"),
                ["RS256"],
                audience=f"{self.url}/token",
                issuer=ACCOUNT,
                options={"require": ["iat", "exp", "scope"]},
            )
        except jwt.PyJWTError:
            return 400, {"error": "invalid_grant", "error_description": "Invalid JWT Signature."}
        if claims["exp"] - claims["iat"] > 3_600:
            return 400, {"error": "invalid_grant", "error_description": "Token must be a short-lived token."}
        self.tokens_issued += 1
        token = f"{TOKEN_PREFIX}{self.tokens_issued}Pz4Kd8Ym"
        self._scopes[token] = claims["scope"].split()
        return 200, {"access_token": token, "expires_in": 3_599, "token_type": "Bearer"}

    def _covers(self, url):
        if domain := self.site.partition("sc-domain:")[2]:
            return f".{urlsplit(url).hostname}".endswith(f".{domain}")
        return url.startswith(self.site)

    def _search_console(self, request):
        site, *rest = map(unquote, request.path.removeprefix("/webmasters/v3/sites/").split("/"))
        if site != self.site:
            return error(403, f"User does not have sufficient permission for site '{site}'.")
        match request.method, rest:
            case "GET", []:
                return 200, {"siteUrl": site, "permissionLevel": self.permission}
            case "POST", ["searchAnalytics", "query"]:
                return self._query(request.json)
            case "GET", ["sitemaps"]:
                listed = [{"path": url, "isPending": True, "errors": "0"} for url in dict.fromkeys(self.submitted)]
                return 200, {"sitemap": listed} if listed else {}
            case "PUT", ["sitemaps", url]:
                return self._submit(url)
        return error(404, "Not found.")

    def _submit(self, url):
        if self.permission == "siteRestrictedUser":
            return error(403, f"User does not have sufficient permission for site '{self.site}'.")
        if not self._covers(url):
            return error(400, f"Could not process sitemap '{url}'")
        self.submitted.append(url)
        return 204, b""

    def _query(self, query):
        if query["startDate"] > query["endDate"]:
            return error(400, "Start date must be before end date.")
        filters = [each for group in query.get("dimensionFilterGroups", ()) for each in group["filters"]]
        groups = defaultdict(list)
        for row in self.searches:
            tests = (_OPERATORS[f.get("operator", "equals")](row[f["dimension"]], f["expression"]) for f in filters)
            if query["startDate"] <= row["date"] <= query["endDate"] and all(tests):
                groups[tuple(row[name] for name in query.get("dimensions", ()))].append(row)
        rows = []
        for keys, members in groups.items():
            clicks, impressions = (sum(row[name] for row in members) for name in ("clicks", "impressions"))
            totals = {"clicks": clicks, "impressions": impressions, "ctr": clicks / impressions, "position": 4.2}
            rows.append({"keys": list(keys), **totals} if keys else totals)
        rows.sort(key=lambda row: -row["clicks"])
        page = rows[query.get("startRow", 0) :][: query.get("rowLimit", 1_000)]
        return 200, {**({"rows": page} if page else {}), "responseAggregationType": "byProperty"}

    def _inspect(self, query):
        url = query["inspectionUrl"]
        if query["siteUrl"] != self.site or not self._covers(url):
            return error(403, "You do not own this site, or the inspected URL is not part of this property.")
        status = {"verdict": "NEUTRAL", "coverageState": "URL is unknown to Google"}
        if any(row["page"] == url for row in self.searches):
            status = {"verdict": "PASS", "coverageState": "Submitted and indexed", "googleCanonical": url}
        return 200, {"inspectionResult": {"indexStatusResult": status}}

    def _analytics(self, request):
        found = re.fullmatch(r"/v1beta/properties/([^/:]+)(:runReport|/metadata)", request.path)
        if found is None:
            return error(404, "Not found.")
        if not found[1].isdecimal():
            return error(400, f"Invalid property ID: {found[1]}. A numeric Property ID is required.")
        if found[1] != GA4_PROPERTY:
            return error(403, "User does not have sufficient permissions for this property.")
        if found[2] == "/metadata":
            return 200, {"name": f"properties/{GA4_PROPERTY}/metadata", "metrics": [{"apiName": "sessions"}]}
        return self._report(request.json)

    def _report(self, query):
        dimensions, metrics = ([each["name"] for each in query.get(key, ())] for key in ("dimensions", "metrics"))
        for name in {*dimensions, *metrics} - {"date", "pagePath", "screenPageViews", "sessions"}:
            return error(400, f"Field {name} is not a valid dimension or metric.")
        (period,), only = query["dateRanges"], query.get("dimensionFilter", {}).get("filter")
        groups = defaultdict(list)
        for row in self.visits:
            is_wanted = only is None or row[only["fieldName"]] == only["stringFilter"]["value"]
            if is_wanted and period["startDate"] <= row["date"] <= period["endDate"]:
                groups[tuple(row[name] for name in dimensions)].append(row)
        totals = {keys: [sum(row[name] for row in rows) for name in metrics] for keys, rows in groups.items()}
        ordered = sorted(totals.items(), key=lambda each: -each[1][0])
        rows = [
            {"dimensionValues": [{"value": k} for k in keys], "metricValues": [{"value": str(v)} for v in values]}
            for keys, values in ordered[query.get("offset", 0) :][: query.get("limit", 10_000)]
        ]
        headers = {"dimensionHeaders": query.get("dimensions", []), "metricHeaders": query["metrics"]}
        return 200, {**headers, "rows": rows, "rowCount": len(totals), "kind": "analyticsData#runReport"}
