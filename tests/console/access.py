"""Logins, roles, scopes, the content security policy and CSRF protection."""

import html

from checks import require, require_equal
from playwright.sync_api import expect
from world import PORT


def a_login_link_works_once(s):
    link = s.world.console.cli("ui")["url"]
    s.admin.page.goto(link)
    s.admin.sees("footer", "local:web-1 (admin)")
    token = (s.world.console.data / "api.token").read_text().strip()
    (cookie,) = s.admin.context.cookies()
    require(cookie["httpOnly"] and cookie["sameSite"] == "Lax", f"weak cookie: {cookie}")
    require(token not in link + cookie["value"], "the token reached the browser")
    late = s.visitor()
    require_equal("status", late.page.goto(link).status, 401)
    late.sees("main", "already used")
    late.open("/")
    expect(late.page).to_have_url(s.world.url("/ui/login"))
    late.page.goto("about:blank")
    late.open(f"/#token={token}")
    late.sees("footer", "local:web-1")
    require_equal("address after a token link", late.page.url, s.world.url("/ui/"))


def wrong_and_weak_tokens_are_refused(s):
    visitor = s.visitor()
    visitor.open("/ui/")
    visitor.submit_token("hale_wrong")
    visitor.sees("main", "The token is unknown")
    visitor.submit_token(s.world.add_user("prometheus", "--role", "metrics"))
    visitor.sees("main", "the console needs viewer")


def logout_and_revocation_end_a_session(s):
    s.world.add_user("tom", "--role", "viewer")
    visitor = s.visitor().log_in("tom")
    stolen = visitor.context.cookies()
    visitor.press("Log out")
    visitor.sees("h1", "Log in")
    visitor.context.add_cookies(stolen)
    visitor.open("/ui/hosts")
    visitor.sees("h1", "Log in")
    visitor.log_in("tom")
    s.world.console.cli("user", "rm", "tom")
    visitor.sees("h1", "Log in")


def approval_form(s):
    (request,) = s.world.approvals()
    form = {"answer": "approve", "plan_digest": request["plan_digest"]}
    return f"/ui/approvals/{request['id']}", form


def a_viewer_cannot_approve(s):
    viewer = s.visitor().log_in("vic")
    viewer.open("/ui/approvals")
    viewer.sees(".approval", "Only an approver can respond")
    expect(viewer.page.get_by_role("button", name="Approve")).to_have_count(0)
    path, form = approval_form(s)
    response = viewer.post(path, form | {"csrf": viewer.csrf_token()})
    require_equal("status", response.status, 403)
    require("this needs approver" in response.text(), response.text())
    require(s.world.approvals(), "the viewer approved the plan")
    (entry,) = s.world.console.get("/v1/audit/entries?kind=access")["entries"]
    require_equal("logged refusal", entry["body"]["by"], "vic")


def a_scope_hides_other_hosts(s):
    dba = s.visitor().log_in("dba")
    expect(dba.page.locator(".tile")).to_have_count(1)
    dba.sees("#last-30-days", "beyond your scope")
    for path in ["/ui/", "/ui/incidents", "/ui/approvals", "/ui/hosts"]:
        dba.open(path)
        require("shop" not in dba.page.locator("main").inner_text(), f"{path} shows web-2")
    shop = s.world.incident_of("shop")
    for path in [f"/ui/incidents/{shop}", "/ui/hosts/web-2", "/ui/hosts/web-2/facts", "/ui/audit"]:
        require_equal(path, dba.open(path).status, 403)


def a_hidden_incident_does_not_make_its_host_healthy(s):
    bill = s.visitor().log_in("bill")
    bill.sees(".tile[href$=web-2]", "Critical")
    for path in ["/ui/", "/ui/incidents", "/ui/hosts/web-2"]:
        bill.open(path)
        require("shop" not in bill.page.locator("main").inner_text(), f"{path} shows the shop")


def a_forged_form_is_refused(s):
    path, form = approval_form(s)
    own = form | {"csrf": s.ana.csrf_token()}
    for fields, headers in [
        (form, {}),
        (form | {"csrf": s.admin.csrf_token()}, {}),
        (own, {"Origin": "https://example.com"}),
        (own, {"Sec-Fetch-Site": "cross-site"}),
    ]:
        require_equal(f"{fields} {headers}", s.ana.post(path, fields, **headers).status, 403)
    # Another port is the same site, so the browser sends the cookie. The page even knows the token.
    inputs = "".join(f'<input name="{n}" value="{html.escape(v)}">' for n, v in own.items())
    action = s.world.url(path)
    s.world.services.foreign_page = f'<form method="post" action="{action}">{inputs}<button>Go'
    other = s.ana.context.new_page()
    other.goto(f"http://127.0.0.1:{PORT}/")
    other.get_by_role("button").click()
    expect(other.locator("main")).to_contain_text("was not sent from this console")
    other.close()
    require(s.world.approvals(), "a forged form approved the plan")
    cookie_only = s.ana.context.request.get(s.world.url("/v1/status"))
    require_equal("the API with only the cookie", cookie_only.status, 401)


def the_policy_blocks_injected_code_and_framing(s):
    visitor = s.visitor().log_in("vic")
    for path in ["/ui/", "/ui/login", "/ui/no-such-page", "/ui/assets/console.js"]:
        policy = visitor.context.request.get(s.world.url(path)).headers["content-security-policy"]
        require("default-src 'none'" in policy and "unsafe" not in policy, f"{path}: {policy}")
    violated = visitor.page.evaluate(
        """async (other) => {
          const seen = new Set();
          document.addEventListener("securitypolicyviolation", (e) => seen.add(e.effectiveDirective));
          try { document.body.innerHTML += "<b>"; } catch {}
          document.body.setAttribute("style", "color: red");
          await new Promise((done) => Object.assign(new Image(), { onerror: done, src: other }));
          await fetch(other).catch(() => {});
          for (let n = 0; seen.size < 4 && n < 200; n++) await new Promise((r) => setTimeout(r, 25));
          return [...seen].sort();
        }""",
        f"http://127.0.0.1:{PORT}/",
    )
    expected = ["connect-src", "img-src", "require-trusted-types-for", "style-src-attr"]
    require_equal("blocked", violated, expected)
    s.world.services.foreign_page = f'<iframe src="{s.world.url("/ui/")}"></iframe>'
    visitor.page.goto(f"http://127.0.0.1:{PORT}/")
    require(not visitor.page.frames[1].query_selector("#menu"), "another site framed the console")


def bad_addresses_get_an_explanation(s):
    for path, status, text in [
        ("/ui/incidents/inc_20200101_000000_00000000", 404, "not found"),
        ("/ui/incidents/..%2F..%2Fv1%2Fbackup", 404, "not found"),
        ("/ui/incidents?severity=dire", 200, "must be info or warning or critical"),
        ("/ui/incidents?host=nowhere&offset=99", 200, "nowhere not found"),
        ("/ui/hosts/%FF", 404, "not found"),
        ("/ui/hosts?offset=18446744073709551615", 200, "Previous"),
        ("/ui/hosts/web-2/why-not?at=soon", 200, "time cannot be read"),
        ("/ui/audit?since=never", 200, "is not a date"),
        ("/ui/audit/entries/999999", 404, "not found"),
        ("/ui/audit/download?file=..", 400, "Next:"),
    ]:
        response = s.admin.context.request.get(s.world.url(path))
        require_equal(path, response.status, status)
        require(text in response.text(), f"{path}: {response.text()[-1500:]}")
    huge = {"csrf": s.admin.csrf_token(), "reason": "x" * 70_000}
    require_equal("a huge form", s.admin.post("/ui/freeze", huge).status, 413)
