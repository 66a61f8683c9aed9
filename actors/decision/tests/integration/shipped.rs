//! The precomputed vectors match the built-in library.

use hale_decision::embed::Embedder;
use hale_decision::ranking::Ranker;
use hale_playbooks::built_in_vectors;

const AGAIN: &str = "run `UPDATE_EXPECT=1 cargo t --test decisions shipped`";
const MIN_COSINE: f32 = 0.999;

fn size_of_file(texts: &[String]) -> usize {
    8 + texts.len() * (16 + 4 + 384)
}

#[test]
fn every_library_text_has_an_up_to_date_vector() {
    let embedder = Embedder::embedded().unwrap();
    let cosine = |text: &str| embedder.embed(text).cosine(&embedder.compute(text));
    let mut texts = Ranker::shipped_texts().unwrap();
    assert!(texts.len() > 100, "only {} texts", texts.len());
    texts.sort();
    texts.dedup();
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../playbooks/embedded/vectors.bin"
        );
        let is_current = built_in_vectors().len() == size_of_file(&texts)
            && texts.iter().all(|text| Embedder::is_shipped(text));
        // Vectors differ slightly between processors, so a file is replaced only if it must be.
        if !is_current || !texts.iter().all(|text| cosine(text) > MIN_COSINE) {
            std::fs::write(path, embedder.shipped(&texts)).unwrap();
        }
        return;
    }
    for text in &texts {
        assert!(Embedder::is_shipped(text), "no vector of {text:?}: {AGAIN}");
        let cosine = cosine(text);
        assert!(cosine > MIN_COSINE, "{cosine} for {text:?}: {AGAIN}");
    }
    assert_eq!(
        built_in_vectors().len(),
        size_of_file(&texts),
        "obsolete vectors: {AGAIN}"
    );
}
