//! See [`crate::hostile`].

#[test]
fn arbitrary_requests_do_not_panic() {
    hale_hostile::hold_for(&crate::hostile::REQUEST, 192);
}
