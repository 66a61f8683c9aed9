//! PostgreSQL's `stderr` and `csvlog` formats. `lc_messages` translates the severities in both.

use super::{Parsed, levels};
use hale_model::Level;

/// The longest `log_line_prefix` that is recognized.
const MAX_PREFIX_BYTES: usize = 200;
/// The positions in a `csvlog` record, which are the same in every version.
const SEVERITY_COLUMN: usize = 11;
const MESSAGE_COLUMN: usize = 13;

/// The severities in PostgreSQL 15's message catalogs that differ from the English ones.
const TRANSLATED: [(Level, &str); 4] = [
    (
        Level::Info,
        "HINWEIS NOTIFICA LOGG NOTIS СООБЩЕНИЕ ИНФОРМАЦИЯ ЗАМЕЧАНИЕ ЗАПИСУВАННЯ ІНФОРМАЦІЯ \
         ПОВІДОМЛЕННЯ 日志 信息 注意 로그 정보 알림",
    ),
    (
        Level::Warning,
        "WARNUNG ATTENTION ATTENZIONE VARNING ПРЕДУПРЕЖДЕНИЕ ПОПЕРЕДЖЕННЯ 警告 경고",
    ),
    (
        Level::Error,
        "FEHLER ERREUR ERRORE FEL ОШИБКА ПОМИЛКА 错误 오류",
    ),
    (
        Level::Critical,
        "FATALE FATALT PANIK PANICO ВАЖНО ПАНИКА ФАТАЛЬНО ПАНІКА 致命错误 比致命错误还过分的错误 \
         치명적오류 손상",
    ),
];
/// The labels of the lines that add to a message, from the same catalogs.
const DETAILS: &str = "DETAIL HINT STATEMENT CONTEXT QUERY LOCATION TIPP ANWEISUNG ZUSAMMENHANG \
    ANFRAGE DÉTAIL ASTUCE INSTRUCTION CONTEXTE REQUÊTE DETALLE SENTENCIA CONTEXTO CONSULTA \
    DETTAGLI SUGGERIMENTO ISTRUZIONE CONTESTO DETALJ TIPS SATS KONTEXT FRÅGA ПОДРОБНОСТИ \
    ПОДСКАЗКА ОПЕРАТОР КОНТЕКСТ ЗАПРОС ВІДОМОСТІ УКАЗІВКА ІНСТРУКЦІЯ ЗАПИТ 詳細 ヒント 文 文脈 \
    問い合わせ 详细信息 提示 语句 上下文 查询 상세정보 힌트 구문 내용";

pub(super) fn severity(name: &str) -> Option<Level> {
    let english = levels::level(name).filter(|_| !name.contains(char::is_lowercase));
    let translated = || TRANSLATED.iter().find(|(_, names)| has(names, name));
    english.or_else(|| Some(translated()?.0))
}

fn has(names: &str, name: &str) -> bool {
    names.split(' ').any(|known| known == name)
}

/// Parses `[pid] user@db FATAL:  message`, in which 2 spaces follow the severity.
pub(super) fn stderr(text: &str) -> Option<Parsed<'_>> {
    let (prefix, message) = text.split_once(":  ")?;
    let prefix = Some(prefix.trim_end()).filter(|p| p.len() < MAX_PREFIX_BYTES)?;
    let name = prefix.rsplit([' ', ']', '[', ':']).next()?;
    match has(DETAILS, name) {
        true => Some(Parsed::continuation(message)),
        false => Some(Parsed::new(severity(name)?, message.trim())),
    }
}

/// Parses the first line of a `csvlog` record.
pub(super) fn csvlog(line: &str) -> Option<Parsed<'_>> {
    // The record starts with `2026-03-04 10:15:02.114 UTC,`.
    let start = line.as_bytes().get(..20)?;
    if (start[4], start[10], start[19]) != (b'-', b' ', b'.') {
        return None;
    }
    let mut is_quoted = false;
    let mut fields = line.split(|c| {
        is_quoted ^= c == '"';
        c == ',' && !is_quoted
    });
    let level = severity(fields.nth(SEVERITY_COLUMN)?)?;
    let message = fields.nth(MESSAGE_COLUMN - SEVERITY_COLUMN - 1)?;
    let message = message.strip_prefix('"').unwrap_or(message);
    let message = message.strip_suffix('"').unwrap_or(message);
    Some(Parsed::new(level, message.replace("\"\"", "\"")))
}
