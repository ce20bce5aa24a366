internal import Bytes
internal import FlotillaListeners

/// Logout for HTTP Basic authentication.
///
/// A browser keeps the credentials that last succeeded. The page logs in here with a placeholder, which replaces the
/// user's password in the browser. The placeholder is not a valid user name, so it grants nothing.
enum Logout {
    /// `session.js` sends the same credentials.
    private static let placeholder: String = "Basic " + Array("~logged-out:none".utf8).base64

    static func isComplete(_ request: HTTPQuestion) -> Bool { request.headers["authorization"] == placeholder }

    static func respond(to request: HTTPQuestion) throws(APIError) -> HTTPAnswer {
        if let objection = RequestGuard.objection(request, action: "logout") { throw APIError(.forbidden, objection) }
        // A browser sends new credentials only after a challenge.
        guard isComplete(request) else { throw APIError(.unauthenticated, "to log out, use the page's Log out button") }
        return session(user: "")
    }

    /// The response of `GET /api/session`. `user` is empty if nobody is logged in.
    static func session(user: String) -> HTTPAnswer { .json(200, ["user": user.isEmpty ? nil : user]) }
}
